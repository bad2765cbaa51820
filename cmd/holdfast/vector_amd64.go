package main

// disableAVX512 disables AVX-512 in xxh3. It must be called before any other work starts.
//
// AVX-512 multiplications make many Xeon CPUs lower their clock speed for almost a millisecond.
// Using them even for occasional block checksums made MD5 and AES take 25% longer. Using AVX2
// instead costs almost nothing.
//
// The library has no option for this, so the function is written in assembly, which can set the
// library's unexported variable. Linking fails if that variable is removed.
func disableAVX512()
