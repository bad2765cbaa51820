// A streaming ZIP writer. It does not compress, because images, videos and PDF files would not
// shrink. It uses ZIP64 for sizes of 4 GiB or more and for more than 65,534 files.

/** @typedef {{name: string, modified: string}} File name ends with a slash for a folder */

const maxUint16 = 0xffff;
const maxUint32 = 0xffffffff;
/** Names are UTF-8. */
const utf8 = 0x0800;
/** The checksum follows the data. */
const dataDescriptorFlag = 0x0008;
/** The number of central directory records per output chunk. */
const recordsPerChunk = 500;

const table = new Uint32Array(256).map((_, n) => {
  for (let bit = 0; bit < 8; bit++) {
    n = n & 1 ? 0xedb88320 ^ (n >>> 1) : n >>> 1;
  }
  return n;
});

/** Updates a CRC-32. The initial value is 0. @param {number} crc @param {Uint8Array} data */
function crc32(crc, data) {
  crc = ~crc;
  for (let i = 0; i < data.length; i++) {
    crc = table[(crc ^ data[i]) & 0xff] ^ (crc >>> 8);
  }
  return ~crc >>> 0;
}

/**
 * Concatenates byte arrays and little-endian integers, each given with its width in bytes.
 * @param {(Uint8Array | [width: 2 | 4 | 8, value: number])[]} parts
 * @returns {Uint8Array<ArrayBuffer>}
 */
function pack(...parts) {
  const all = new Uint8Array(parts.reduce((sum, p) => sum + (p instanceof Uint8Array ? p.length : p[0]), 0));
  const view = new DataView(all.buffer);
  let at = 0;
  for (const part of parts) {
    if (part instanceof Uint8Array) {
      all.set(part, at);
      at += part.length;
      continue;
    }
    const [width, value] = part;
    if (width === 8) {
      view.setBigUint64(at, BigInt(value), true);
    } else {
      width === 2 ? view.setUint16(at, value, true) : view.setUint32(at, value, true);
    }
    at += width;
  }
  return all;
}

/**
 * Returns the MS-DOS time and date fields, in local time with two-second resolution.
 * @param {string} text
 * @returns {[2 | 4, number][]}
 */
function dosTime(text) {
  const time = new Date(text);
  const year = Math.min(Math.max(time.getFullYear() || 1980, 1980), 2107);
  return [[2, time.getHours() << 11 | time.getMinutes() << 5 | time.getSeconds() >> 1], [2, year - 1980 << 9 | time.getMonth() + 1 << 5 | time.getDate()]];
}

/**
 * Returns the ZIP64 extra field for values that overflow their regular fields.
 * @param {number[]} large
 */
const extra = (...large) => (large.length ? pack([2, 1], [2, 8 * large.length], ...large.map((n) => /** @type {[8, number]} */ ([8, n]))) : new Uint8Array());

/** A file's local header, data descriptor and central directory record. */
class Record {
  /**
   * @param {File} file
   * @param {number} size
   * @param {number} offset the offset of the local header
   * @param {number} [crc] if it is known before the data is written
   */
  constructor({ name, modified }, size, offset, crc) {
    this.name = new TextEncoder().encode(name);
    this.time = dosTime(modified);
    this.size = size;
    this.offset = offset;
    this.flags = utf8 | (crc === undefined ? dataDescriptorFlag : 0);
    this.crc = crc ?? 0;
    this.large = size >= maxUint32;
  }

  /**
   * Returns the fields common to the local and central headers.
   * @param {Uint8Array} more
   * @returns {(Uint8Array | [2 | 4, number])[]}
   */
  fields(more) {
    const size = this.large ? maxUint32 : this.size;
    return [[2, this.large || this.offset >= maxUint32 ? 45 : 20], [2, this.flags], [2, 0], ...this.time, [4, this.crc], [4, size], [4, size], [2, this.name.length], [2, more.length]];
  }

  before() {
    const more = this.large ? extra(this.size, this.size) : extra();
    return pack([4, 0x04034b50], ...this.fields(more), this.name, more);
  }

  /** Returns the data descriptor, which is needed if the checksum was not known in advance. */
  after() {
    const width = this.large ? 8 : 4;
    return this.flags & dataDescriptorFlag ? pack([4, 0x08074b50], [4, this.crc], [width, this.size], [width, this.size]) : new Uint8Array();
  }

  central() {
    const more = extra(...(this.large ? [this.size, this.size] : []), ...(this.offset >= maxUint32 ? [this.offset] : []));
    const folder = this.name[this.name.length - 1] === 47;
    // The Unix mode, plus the MS-DOS directory attribute.
    const mode = folder ? 0o40755 * 65536 + 16 : 0o100644 * 65536;
    return pack([4, 0x02014b50], [2, 3 << 8 | 45], ...this.fields(more), [2, 0], [2, 0], [2, 0], [4, mode], [4, Math.min(this.offset, maxUint32)], this.name, more);
  }
}

/**
 * Returns the end of central directory records.
 * @param {number} count
 * @param {number} size the size of the central directory
 * @param {number} offset its offset
 */
function end(count, size, offset) {
  const large = count >= maxUint16 || size >= maxUint32 || offset >= maxUint32;
  const more = large ? pack([4, 0x06064b50], [8, 44], [2, 3 << 8 | 45], [2, 45], [4, 0], [4, 0], [8, count], [8, count], [8, size], [8, offset], [4, 0x07064b50], [4, 0], [8, offset + size], [4, 1]) : new Uint8Array();
  const counted = Math.min(count, maxUint16);
  return pack(more, [4, 0x06054b50], [2, 0], [2, 0], [2, counted], [2, counted], [4, Math.min(size, maxUint32)], [4, Math.min(offset, maxUint32)], [2, 0]);
}

/**
 * Generates an archive. Each file provides either all of its data, or its size and a stream of
 * exactly that length.
 * @param {AsyncIterable<{file: File, data?: Uint8Array, size: number,
 *   stream?: AsyncIterable<Uint8Array<ArrayBuffer>>}>} files
 * @returns {AsyncGenerator<Uint8Array<ArrayBuffer>, void>}
 */
export async function* zip(files) {
  /** @type {Record[]} */
  const records = [];
  let at = 0;
  for await (const { file, data, size, stream } of files) {
    const record = new Record(file, data?.length ?? size, at, data && crc32(0, data));
    const before = record.before();
    // Read the length first, because the consumer may detach the buffer.
    at += before.length + record.size;
    yield data ? pack(before, data) : before;
    for await (const chunk of stream ?? []) {
      record.crc = crc32(record.crc, chunk);
      yield chunk;
    }
    const after = record.after();
    at += after.length;
    if (after.length) {
      yield after;
    }
    records.push(record);
  }
  let size = 0;
  for (let i = 0; i < records.length; i += recordsPerChunk) {
    const some = pack(...records.slice(i, i + recordsPerChunk).map((r) => r.central()));
    size += some.length;
    yield some;
  }
  yield end(records.length, size, at);
}
