// Keys and values are arbitrary, untrusted bytes. This module displays them without loss. Characters that are
// invisible, or that would change how the surrounding text is rendered, are shown by their code.

export const utf8 = text => new TextEncoder().encode(text);

/** Encodes bytes as unpadded base64url, which the API and page URLs use for keys and values. */
export function toBase64url(bytes) {
  return toBase64(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

export function fromBase64url(text) {
  const binary = atob(text.replaceAll("-", "+").replaceAll("_", "/"));
  return Uint8Array.from(binary, c => c.charCodeAt(0));
}

export function toBase64(bytes) {
  let binary = "";
  for (let i = 0; i < bytes.length; i += 8192) binary += String.fromCharCode(...bytes.subarray(i, i + 8192));
  return btoa(binary);
}

export const toHex = bytes => Array.from(bytes, b => b.toString(16).padStart(2, "0")).join("");

/** Decodes hex digits, which may be grouped by spaces. Returns null if the input is invalid. */
export function fromHex(text) {
  const digits = text.replace(/\s+/g, "");
  if (digits.length % 2 || /[^0-9a-f]/i.test(digits)) return null;
  return Uint8Array.from(digits.match(/../g) ?? [], pair => parseInt(pair, 16));
}

/** Decodes bytes as UTF-8. Returns null if they are not valid UTF-8. */
export function asText(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

// Invisible characters: controls, direction marks, joiners, fillers, unusual spaces, and private-use or unassigned code
// points.
const unseen = /[\p{Cc}\p{Cf}\p{Co}\p{Cn}\p{Cs}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]|(?! )\p{Zs}/u;
const named = c => `⟨U+${c.codePointAt(0).toString(16).toUpperCase().padStart(4, "0")}⟩`;

/**
 * Splits bytes into pieces for display: {text} is readable text, and {mark} is the code of an unreadable character or
 * byte. In multi-line mode, line breaks and tabs count as text.
 */
export function pieces(bytes, lines = false) {
  const found = [];
  const add = (kind, text) => {
    const last = found.at(-1);
    if (last && kind in last) last[kind] += text;
    else found.push({ [kind]: text });
  };
  const characters = text => {
    for (const c of text) {
      if (!unseen.test(c) || (lines && (c === "\n" || c === "\t"))) add("text", c);
      else add("mark", named(c));
    }
  };
  const whole = asText(bytes);
  if (whole !== null) {
    characters(whole);
    return found;
  }
  for (let i = 0; i < bytes.length;) {
    const length = characterLength(bytes[i]);
    const c = length && i + length <= bytes.length ? asText(bytes.subarray(i, i + length)) : null;
    if (c === null) add("mark", `⟨${toHex(bytes.subarray(i, i + 1)).toUpperCase()}⟩`);
    else characters(c);
    i += c === null ? 1 : length;
  }
  return found;
}

/** The length of the UTF-8 sequence that starts with this byte, or 0 if the byte cannot start one. */
function characterLength(first) {
  if (first < 0x80) return 1;
  if (first >= 0xc2 && first < 0xe0) return 2;
  if (first >= 0xe0 && first < 0xf0) return 3;
  return first >= 0xf0 && first < 0xf5 ? 4 : 0;
}

/** Removes an incomplete UTF-8 sequence from the end of a truncated text. */
export function wholeCharacters(bytes) {
  for (let back = 1; back <= 3 && back <= bytes.length; back++) {
    const length = characterLength(bytes[bytes.length - back]);
    if (length) return length > back ? bytes.subarray(0, bytes.length - back) : bytes;
  }
  return bytes;
}
