/** True in Safari, and in all browsers of iOS. Chrome says AppleWebKit/537. */
export const isWebKit = (): boolean =>
  /AppleWebKit\/6/.test(globalThis.navigator?.userAgent);
