package telemetry

import "log/slog"

// LevelDetail is the level for routine events in a healthy cluster, such as elections. It is more
// verbose than Info, but still produces far less than one line per request.
const LevelDetail = slog.LevelInfo - 2

// levelDetailName is the name of the LevelDetail level in log output.
const levelDetailName = "DETAIL"
