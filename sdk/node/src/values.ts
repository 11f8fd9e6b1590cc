/* Tells bytes from JSON, and finds the values that JSON would empty.
 * @baton/server has a copy of this file, so it imports nothing. */

/** Unlike instanceof, it also knows the values of other frames, and of Jest. */
const classOf = (value: unknown): string =>
  Object.prototype.toString.call(value).slice("[object ".length, -1);

export const isBlob = (value: unknown): value is Blob =>
  /^(Blob|File)$/.test(classOf(value));

export const isBinary = (value: unknown): boolean =>
  ArrayBuffer.isView(value) ||
  classOf(value).endsWith("ArrayBuffer") ||
  isBlob(value);

/** Copies a buffer or a view, which its owner may use again after the call. */
export const copyBytes = (value: unknown): Uint8Array =>
  (ArrayBuffer.isView(value)
    ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
    : new Uint8Array(value as ArrayBuffer)
  ).slice();

export const readBlob = async (blob: Blob): Promise<Uint8Array> =>
  new Uint8Array(await blob.arrayBuffer());

/** True for a collection or bytes of which nothing is left in `json`. */
export const isEmptied = (value: unknown, json?: string): boolean =>
  json == "{}" && (isBinary(value) || /^(Map|Set)$/.test(classOf(value)));

const losesContent = (value: object): boolean =>
  isBinary(value) ||
  (!/^(Object|Array|Number|String|Boolean)$/.test(classOf(value)) &&
    !Object.keys(value).length);

/**
 * Returns a sentence about the first part of `value` that its `json` doesn't
 * carry. The part's path starts with `name`.
 */
export function describeLoss(
  name: string,
  value: unknown,
  json = "",
): string | undefined {
  // Such a part leaves one of these traces, so most values need no second pass.
  if (!/\{(\}|"0":)/.test(json)) {
    return undefined;
  }
  const paths = new Map<unknown, string>();
  let loss: string | undefined;
  JSON.stringify(value, function (this: unknown, key, part: unknown) {
    if (!loss && part && typeof part == "object") {
      const path = paths.has(this) ? `${paths.get(this)}.${key}` : name;
      paths.set(part, path);
      if (losesContent(part)) {
        loss = `JSON can't carry the ${classOf(part)} in ${path}: convert it to an array, a plain object or text`;
      }
    }
    return loss ? undefined : part;
  });
  return loss;
}
