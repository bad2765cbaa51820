#include "textflag.h"

// func disableAVX512()
TEXT ·disableAVX512(SB), NOSPLIT, $0-0
	MOVB $0, github·com∕zeebo∕xxh3·hasAVX512(SB)
	RET
