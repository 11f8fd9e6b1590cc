/** True in Safari, and in all browsers of iOS. Chrome says AppleWebKit/537. */
export const isWebKit = (): boolean =>
  /AppleWebKit\/6/.test(globalThis.navigator?.userAgent);

/**
 * True in Node.js, unless the program imitates a browser. Node.js has Web Storage
 * and Web Locks, too, so their presence doesn't show that this is a page.
 */
export const isPlainNode = (): boolean =>
  /^Node\.js/.test(globalThis.navigator?.userAgent) &&
  !globalThis.location &&
  !("indexedDB" in globalThis);
