const settled = Promise.resolve();

/** Like queueMicrotask(), which is several times slower. */
export const inMicrotask = (act: () => void): void => void settled.then(act);

/** Resolves after all pending promises. A hidden page's timers are too slow. */
export const nextTask = (): Promise<void> =>
  new Promise((resolve) => {
    if (!globalThis.MessageChannel) {
      return void setTimeout(resolve); // as in Jest's jsdom
    }
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = () => resolve(port1.close());
    port2.postMessage(0);
  });
