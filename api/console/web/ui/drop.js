// Drag and drop of files anywhere on a page.

import { useEffect, useState } from '../vendor/preact.js';

/**
 * Calls drop when files are dropped on the page. Returns whether files are being dragged over it.
 * @param {(data: DataTransfer) => void} drop
 */
export function useDrop(drop) {
  const [over, setOver] = useState(false);
  useEffect(() => {
    /** @param {DragEvent} event */
    const drag = (event) => {
      if (event.dataTransfer?.types.includes('Files')) {
        event.preventDefault(); // otherwise the browser navigates to the file
        setOver(true);
      }
    };
    /** @param {DragEvent} event */
    const leave = (event) => setOver(event.relatedTarget !== null);
    /** @param {DragEvent} event */
    const dropped = (event) => {
      setOver(false);
      if (event.dataTransfer?.types.includes('Files')) {
        event.preventDefault();
        drop(event.dataTransfer);
      }
    };
    addEventListener('dragover', drag);
    addEventListener('dragleave', leave);
    addEventListener('drop', dropped);
    return () => { removeEventListener('dragover', drag); removeEventListener('dragleave', leave); removeEventListener('drop', dropped); };
  }, [drop]);
  return over;
}
