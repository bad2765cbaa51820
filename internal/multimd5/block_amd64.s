#include "textflag.h"

// ROUNDS expands to the 64 steps of RFC 1321, section 3.4. Each line has four shifts, four word
// indexes and four constants. The two functions below define the registers and steps differently.
// In each step, the operations that do not depend on b come first, because b is computed last.
#define FOUR(step, s0, s1, s2, s3, w0, w1, w2, w3, k0, k1, k2, k3) \
	step(RA, RB, RC, RD, s0, w0, k0); step(RD, RA, RB, RC, s1, w1, k1); \
	step(RC, RD, RA, RB, s2, w2, k2); step(RB, RC, RD, RA, s3, w3, k3)

#define ROUNDS \
	FOUR(F_STEP,  7, 12, 17, 22,  0,  1,  2,  3, 0xd76aa478, 0xe8c7b756, 0x242070db, 0xc1bdceee); \
	FOUR(F_STEP,  7, 12, 17, 22,  4,  5,  6,  7, 0xf57c0faf, 0x4787c62a, 0xa8304613, 0xfd469501); \
	FOUR(F_STEP,  7, 12, 17, 22,  8,  9, 10, 11, 0x698098d8, 0x8b44f7af, 0xffff5bb1, 0x895cd7be); \
	FOUR(F_STEP,  7, 12, 17, 22, 12, 13, 14, 15, 0x6b901122, 0xfd987193, 0xa679438e, 0x49b40821); \
	FOUR(G_STEP,  5,  9, 14, 20,  1,  6, 11,  0, 0xf61e2562, 0xc040b340, 0x265e5a51, 0xe9b6c7aa); \
	FOUR(G_STEP,  5,  9, 14, 20,  5, 10, 15,  4, 0xd62f105d, 0x02441453, 0xd8a1e681, 0xe7d3fbc8); \
	FOUR(G_STEP,  5,  9, 14, 20,  9, 14,  3,  8, 0x21e1cde6, 0xc33707d6, 0xf4d50d87, 0x455a14ed); \
	FOUR(G_STEP,  5,  9, 14, 20, 13,  2,  7, 12, 0xa9e3e905, 0xfcefa3f8, 0x676f02d9, 0x8d2a4c8a); \
	FOUR(H_STEP,  4, 11, 16, 23,  5,  8, 11, 14, 0xfffa3942, 0x8771f681, 0x6d9d6122, 0xfde5380c); \
	FOUR(H_STEP,  4, 11, 16, 23,  1,  4,  7, 10, 0xa4beea44, 0x4bdecfa9, 0xf6bb4b60, 0xbebfbc70); \
	FOUR(H_STEP,  4, 11, 16, 23, 13,  0,  3,  6, 0x289b7ec6, 0xeaa127fa, 0xd4ef3085, 0x04881d05); \
	FOUR(H_STEP,  4, 11, 16, 23,  9, 12, 15,  2, 0xd9d4d039, 0xe6db99e5, 0x1fa27cf8, 0xc4ac5665); \
	FOUR(I_STEP,  6, 10, 15, 21,  0,  7, 14,  5, 0xf4292244, 0x432aff97, 0xab9423a7, 0xfc93a039); \
	FOUR(I_STEP,  6, 10, 15, 21, 12,  3, 10,  1, 0x655b59c3, 0x8f0ccc92, 0xffeff47d, 0x85845dd1); \
	FOUR(I_STEP,  6, 10, 15, 21,  8, 15,  6, 13, 0x6fa87e4f, 0xfe2ce6e0, 0xa3014314, 0x4e0811a1); \
	FOUR(I_STEP,  6, 10, 15, 21,  4, 11,  2,  9, 0xf7537e82, 0xbd3af235, 0x2ad7d2bb, 0xeb86d391)

#define RA AX
#define RB BX
#define RC CX
#define RD DX
#define BEGIN(a, w, k) ADDL $k, a; ADDL (w*4)(SI), a
#define FINISH(a, b, s) ADDL R8, a; ROLL $s, a; ADDL b, a
#define F_STEP(a, b, c, d, s, w, k) BEGIN(a, w, k); MOVL c, R8; XORL d, R8; ANDL b, R8; XORL d, R8; FINISH(a, b, s)
#define G_STEP(a, b, c, d, s, w, k) BEGIN(a, w, k); MOVL d, R9; NOTL R9; ANDL c, R9; ADDL R9, a; MOVL d, R8; ANDL b, R8; FINISH(a, b, s)
#define H_STEP(a, b, c, d, s, w, k) BEGIN(a, w, k); MOVL c, R8; XORL d, R8; XORL b, R8; FINISH(a, b, s)
#define I_STEP(a, b, c, d, s, w, k) BEGIN(a, w, k); MOVL d, R8; NOTL R8; ORL b, R8; XORL c, R8; FINISH(a, b, s)

// func block(state *[4]uint32, data []byte)
TEXT ·block(SB), NOSPLIT, $0-32
	MOVQ state+0(FP), R14
	MOVQ data_base+8(FP), SI
	MOVQ data_len+16(FP), DI
	MOVL 0(R14), RA; MOVL 4(R14), RB; MOVL 8(R14), RC; MOVL 12(R14), RD

loop:
	MOVL RA, R10; MOVL RB, R11; MOVL RC, R12; MOVL RD, R13
	ROUNDS
	ADDL R10, RA; ADDL R11, RB; ADDL R12, RC; ADDL R13, RD
	ADDQ $64, SI
	SUBQ $64, DI
	JG   loop
	MOVL RA, 0(R14); MOVL RB, 4(R14); MOVL RC, 8(R14); MOVL RD, 12(R14)
	RET

#undef RA
#undef RB
#undef RC
#undef RD
#undef BEGIN
#undef FINISH
#undef F_STEP
#undef G_STEP
#undef H_STEP
#undef I_STEP

// The stack holds the 16 words of the current block, each for all lanes. Y15 has all bits set.
#define RA Y0
#define RB Y1
#define RC Y2
#define RD Y3
#define BEGIN(a, w, k) MOVL $k, CX; VMOVD CX, X6; VPBROADCASTD X6, Y6; VPADDD (w*32)(SP), Y6, Y6; VPADDD Y6, a, a
#define FINISH(a, b, s) VPADDD Y4, a, a; VPSLLD $s, a, Y4; VPSRLD $(32-s), a, a; VPOR Y4, a, a; VPADDD b, a, a
#define F_STEP(a, b, c, d, s, w, k) BEGIN(a, w, k); VPXOR c, d, Y4; VPAND b, Y4, Y4; VPXOR d, Y4, Y4; FINISH(a, b, s)
#define G_STEP(a, b, c, d, s, w, k) BEGIN(a, w, k); VPANDN c, d, Y5; VPADDD Y5, a, a; VPAND b, d, Y4; FINISH(a, b, s)
#define H_STEP(a, b, c, d, s, w, k) BEGIN(a, w, k); VPXOR c, d, Y4; VPXOR b, Y4, Y4; FINISH(a, b, s)
#define I_STEP(a, b, c, d, s, w, k) BEGIN(a, w, k); VPXOR d, Y15, Y4; VPOR b, Y4, Y4; VPXOR c, Y4, Y4; FINISH(a, b, s)

// TRANSPOSE copies the four words at byte offset off of each lane's block to the stack.
#define TRANSPOSE(off) \
	VMOVDQU off(R8)(BX*1), X4; VINSERTI128 $1, off(R12)(BX*1), Y4, Y4; \
	VMOVDQU off(R9)(BX*1), X5; VINSERTI128 $1, off(R13)(BX*1), Y5, Y5; \
	VMOVDQU off(R10)(BX*1), X6; VINSERTI128 $1, off(R14)(BX*1), Y6, Y6; \
	VMOVDQU off(R11)(BX*1), X7; VINSERTI128 $1, off(SI)(BX*1), Y7, Y7; \
	VPUNPCKLDQ Y5, Y4, Y8; VPUNPCKHDQ Y5, Y4, Y9; VPUNPCKLDQ Y7, Y6, Y10; VPUNPCKHDQ Y7, Y6, Y11; \
	VPUNPCKLQDQ Y10, Y8, Y4; VPUNPCKHQDQ Y10, Y8, Y5; VPUNPCKLQDQ Y11, Y9, Y6; VPUNPCKHQDQ Y11, Y9, Y7; \
	VMOVDQU Y4, (off*8)(SP); VMOVDQU Y5, (off*8+32)(SP); VMOVDQU Y6, (off*8+64)(SP); VMOVDQU Y7, (off*8+96)(SP)

// func blockLanes(state *[4][lanes]uint32, data *[lanes]*byte, n int)
TEXT ·blockLanes(SB), 0, $512-24
	MOVQ     state+0(FP), AX
	MOVQ     data+8(FP), SI
	MOVQ     n+16(FP), DI
	MOVQ     0(SI), R8; MOVQ 8(SI), R9; MOVQ 16(SI), R10; MOVQ 24(SI), R11
	MOVQ     32(SI), R12; MOVQ 40(SI), R13; MOVQ 48(SI), R14; MOVQ 56(SI), SI
	VMOVDQU  0(AX), RA; VMOVDQU 32(AX), RB; VMOVDQU 64(AX), RC; VMOVDQU 96(AX), RD
	VPCMPEQD Y15, Y15, Y15
	XORQ     BX, BX

loop:
	TRANSPOSE(0); TRANSPOSE(16); TRANSPOSE(32); TRANSPOSE(48)
	ROUNDS
	VPADDD  0(AX), RA, RA; VPADDD 32(AX), RB, RB; VPADDD 64(AX), RC, RC; VPADDD 96(AX), RD, RD
	VMOVDQU RA, 0(AX); VMOVDQU RB, 32(AX); VMOVDQU RC, 64(AX); VMOVDQU RD, 96(AX)
	ADDQ    $64, BX
	CMPQ    BX, DI
	JL      loop
	VZEROUPPER
	RET
