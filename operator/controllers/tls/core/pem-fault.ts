/**
 * What is wrong with the PEM that a user's Secret has, before a manager is started with it and ends: whether there are
 * blocks of the kind, whole and of DER. What a certificate says, and whether a key belongs to it, is not looked at. Pure.
 */

export type PemKind = "certificate" | "private key";

const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([\s\S]*?)-----END \1-----/g;
/** The tag of the SEQUENCE that both kinds are, in DER. */
const SEQUENCE = 0x30;

/** As said after the key's name; undefined where nothing is wrong. @param text of the Secret's value. */
export function findPemFault(text: string, kind: PemKind): string | undefined {
  const wanted = kind === "certificate" ? /CERTIFICATE$/ : /PRIVATE KEY$/;
  const blocks = [...text.matchAll(BLOCK)].filter(([, label = ""]) => wanted.test(label));
  if (blocks.length === 0) return `has no ${kind} in PEM ("-----BEGIN ${kind.toUpperCase()}-----")`;
  for (const [, label = "", body = ""] of blocks) {
    if (label.startsWith("ENCRYPTED") || /^\s*Proc-Type:/.test(body))
      return "is encrypted: give the key without a password";
    if (!isDer(body)) return `has a ${kind} that is truncated or not PEM`;
  }
  return undefined;
}

function isDer(base64: string): boolean {
  const text = base64.replace(/\s/g, "");
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(text)) return false;
  const bytes = Buffer.from(text, "base64");
  return bytes[0] === SEQUENCE && bytes.length === derLength(bytes);
}

/** The length of the first element with its header: one byte, or the count of bytes that follow and say it (X.690, 8.1.3). */
function derLength(bytes: Buffer): number | undefined {
  const first = bytes[1];
  if (first === undefined || first < 0x80) return first === undefined ? undefined : 2 + first;
  const count = first - 0x80;
  if (count < 1 || count > 4 || bytes.length < 2 + count) return undefined;
  return 2 + count + bytes.readUIntBE(2, count);
}
