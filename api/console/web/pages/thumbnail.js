// Thumbnails, generated in the browser from the full images as they scroll into view.

import { html, useEffect, useRef, useState } from '../language.js';
import { readBody } from '../api/object.js';
import { Icon } from '../ui/icons.js';

/** @typedef {import('../api/sign.js').Session} Session */

const pictures = /\.(jpe?g|png|gif|webp|avif|bmp|heic|heif)$/i;
/** The size limit for generating a thumbnail, in bytes. */
const maxImageSize = 32 << 20;
/**
 * The download timeout in milliseconds, so that a dead connection does not block other thumbnails.
 */
const downloadTimeout = 300_000;
/** The thumbnail width in pixels. */
const width = 480;

/** @param {import('../api/s3.js').Entry} entry */
export const isPicture = ({ key, size }) => pictures.test(key) && size > 0 && size <= maxImageSize;

/** The number of free download slots. */
let free = 4;
/** Callbacks waiting for a slot, in FIFO order. @type {(() => void)[]} */
const waiting = [];

/** @param {() => Promise<void>} work */
async function withSlot(work) {
  if (!free) {
    await new Promise((go) => { waiting.push(() => go(undefined)); });
  } else {
    free--;
  }
  await work().finally(() => {
    const next = waiting.shift();
    next ? next() : free++;
  });
}

/** @param {{session: Session, bucket: string, name: string}} props */
export function Thumbnail({ session, bucket, name }) {
  /** @type {{current: HTMLCanvasElement | null}} */
  const canvas = useRef(null);
  const [broken, setBroken] = useState(false);
  useEffect(() => {
    const gone = new AbortController();
    const area = /** @type {HTMLCanvasElement} */ (canvas.current);
    /**
     * The compressed thumbnail, cached so that the full image is downloaded only once.
     * @type {Blob | null}
     */
    let small = null;
    let inView = false;
    let drawing = false;
    const read = async () => (await readBody(session, { bucket, key: name }, { signal: AbortSignal.any([gone.signal, AbortSignal.timeout(downloadTimeout)]) })).blob();
    const draw = async () => {
      if (gone.signal.aborted || !inView) {
        return;
      }
      const picture = await createImageBitmap(small ?? await read(), { resizeWidth: width, resizeQuality: 'medium' });
      Object.assign(area, { width: picture.width, height: picture.height });
      area.getContext('2d')?.drawImage(picture, 0, 0);
      picture.close();
      if (!small) {
        area.toBlob((packed) => { small = packed; }, 'image/webp');
      }
      if (!inView) {
        release();
      }
    };
    // Thousands of canvases would exhaust memory.
    const release = () => Object.assign(area, { width: 0, height: 0 });
    const seen = new IntersectionObserver((all) => {
      inView = all[all.length - 1].isIntersecting;
      if (!inView) {
        release();
      } else if (!drawing) {
        drawing = true;
        withSlot(draw).catch(() => gone.signal.aborted || setBroken(true)).finally(() => { drawing = false; });
      }
    }, { rootMargin: '400px' });
    seen.observe(area);
    return () => { seen.disconnect(); gone.abort(); };
  }, []);
  return broken ? html`<${Icon} name="file" />` : html`<canvas ref=${canvas} width="4" height="3"></canvas>`;
}
