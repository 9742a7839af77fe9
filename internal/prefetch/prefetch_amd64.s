#include "textflag.h"

// func octets(b []byte)
TEXT ·octets(SB), NOSPLIT, $0-24
	MOVQ b_base+0(FP), AX
	MOVQ b_len+8(FP), CX
	ADDQ AX, CX
	ANDQ $~63, AX // a line of the cache has 64 octets

line:
	PREFETCHT1 (AX) // to the second cache: the first is too small for a batch of changes
	ADDQ       $64, AX
	CMPQ       AX, CX
	JB         line
	RET
