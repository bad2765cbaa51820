package logging

import "time"

// Source identifies a bucket whose requests are logged.
type Source struct{ Account, Region, Bucket string }

// Key returns the key of a log object that holds requests from the given day. uniqueSuffix
// distinguishes objects with the same timestamp.
func (c *Config) Key(source Source, day, deliveredAt time.Time, uniqueSuffix string) string {
	at := deliveredAt.UTC()
	if c.Names == EventTime {
		at = day.UTC().Truncate(24 * time.Hour)
	}
	name := at.Format("2006-01-02-15-04-05-") + uniqueSuffix
	if c.Names == EventTime || c.Names == DeliveryTime {
		name = source.Account + "/" + source.Region + "/" + source.Bucket + at.Format("/2006/01/02/") + name
	}
	return c.Prefix + name
}
