// MD5, which the SSE-C headers require and WebCrypto does not provide. It serves only as a checksum
// of the key.

const shifts = [7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21];
const sines = Array.from({ length: 64 }, (_, i) => Math.floor(Math.abs(Math.sin(i + 1)) * 2 ** 32) | 0);

/**
 * Returns the words of a message with its padding and length (RFC 1321, 3.1 and 3.2).
 * @param {Uint8Array} message
 */
function pad(message) {
  const length = ((message.length + 8) >> 6) * 64 + 64;
  const padded = new Uint8Array(length);
  padded.set(message);
  padded[message.length] = 0x80;
  const view = new DataView(padded.buffer);
  view.setUint32(length - 8, message.length * 8, true);
  return view;
}

/** @param {number} i @param {number} b @param {number} c @param {number} d @returns {[mix: number, word: number]} */
function round(i, b, c, d) {
  switch (i >> 4) {
    case 0: return [(b & c) | (~b & d), i];
    case 1: return [(d & b) | (~d & c), (5 * i + 1) % 16];
    case 2: return [b ^ c ^ d, (3 * i + 5) % 16];
    default: return [c ^ (b | ~d), (7 * i) % 16];
  }
}

/** @param {Uint8Array} message @returns {Uint8Array} */
export function md5(message) {
  const words = pad(message);
  const state = [0x67452301, 0xefcdab89 | 0, 0x98badcfe | 0, 0x10325476];
  for (let block = 0; block < words.byteLength; block += 64) {
    let [a, b, c, d] = state;
    for (let i = 0; i < 64; i++) {
      const [mix, word] = round(i, b, c, d);
      const sum = (a + mix + sines[i] + words.getInt32(block + 4 * word, true)) | 0;
      const shift = shifts[(i >> 4) * 4 + (i % 4)];
      [a, d, c, b] = [d, c, b, (b + ((sum << shift) | (sum >>> (32 - shift)))) | 0];
    }
    [a, b, c, d].forEach((v, i) => { state[i] = (state[i] + v) | 0; });
  }
  const out = new DataView(new ArrayBuffer(16));
  state.forEach((v, i) => out.setInt32(4 * i, v, true));
  return new Uint8Array(out.buffer);
}
