// Package roster decides which processes belong to a running cluster. A copy of a node has the same
// secret, IDs and layout as the original, so no stored data can distinguish the two. Each process
// therefore generates a random process ID, and keeps a roster in memory: the process that holds the
// identity of each storage node. Both sides of a new connection exchange their rosters.
//
// # Rules
//
//  1. A peer must be related or introduced. It is related if the two rosters have a process in
//     common. It is introduced if one side dialed the other at a --join address, or if it has
//     restarted at the address in the dialer's roster. Addresses from the layout introduce no peer.
//  2. A process takes over a node's identity only if the holder does not respond to a probe. The
//     holder's connections are then closed.
//  3. Unrelated rosters are not merged if they list two running processes for one node.
//  4. A process that was rejected in favor of a ready holder stays rejected. A starting process
//     that finds a holder of its own identity withdraws until it is restarted, and so does a process
//     that a peer has replaced. Otherwise it would take over at the next restart of another node.
//  5. A starting process tries its own --join list before it admits any other running peer.
//  6. Unless a peer dials directly from its advertised IP address, the process at that address must
//     confirm the handshake if it responds. A clone that includes the memory has the same process ID.
//
// # Format
//
// If both certificates have the URI parameter roster=1, four frames precede all other data on a
// connection. They have the framing of a channel. The server sends its greeting, the client sends
// its greeting, the server sends its verdict, and the client sends its verdict. A probe closes the
// connection after the first frame. A greeting is a JSON object, whose unknown fields are ignored:
//
//	{"self": PROCESS, "cluster": ID or "", "started": TIME, "ready": BOOL, "withdrawn": BOOL,
//	 "introduced": BOOL, "holders": [PROCESS, …], "nonce": STRING, "dialing": [STRING, …],
//	 "greet_only": BOOL, "from": IP, "relay": "HOST:PORT"}
//	PROCESS = {"id": STRING, "node": ID, "name": STRING, "address": "HOST:PORT", "storage": BOOL}
//
// A verdict is empty to accept the connection, and otherwise holds the reason for the rejection.
package roster
