// Runs a function on each item of a list with limited concurrency.

/** @template T @param {Iterable<T>} list @param {number} concurrency @param {(item: T) => Promise<void>} work */
export async function pool(list, concurrency, work) {
  const rest = list[Symbol.iterator](); // shared by all workers
  const next = async () => {
    for (let item = rest.next(); !item.done; item = rest.next()) {
      await work(item.value);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, next));
}
