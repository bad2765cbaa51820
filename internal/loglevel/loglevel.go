// Package loglevel defines an additional slog level.
package loglevel

import "log/slog"

// Detail is the level for routine events in a healthy cluster, such as elections. It is more
// verbose than Info, but far less than one line per request.
const Detail = slog.LevelInfo - 2

// DetailName is the name of the Detail level in log output.
const DetailName = "DETAIL"
