// Package metabackup backs up every metadata group once a day, and on request. Package meta/backup
// defines the file format.
//
// The leader of a group exports a snapshot and writes it to several data drives, on any nodes. The
// identical files from one export are the copies of a generation.
//
// The files are the only persistent state. Each node lists the backups on its drives in a Report,
// and the schedule, the retention and the status are all derived from the reports of all nodes.
// A lost copy is therefore noticed, and an old copy is found wherever the replicas have moved.
//
// A hold keeps a backup and all shards that it references in place, while another program copies the
// drives. It exists only in the memory of each node and open drive, and never resumes once it has ended.
// If all drives have it after the copy, they have therefore had it throughout.
package metabackup
