/**
 * Checks the PEM in a user's Secret before a process is started with it and crashes. Pure.
 * The text must have complete DER blocks of the expected kind.
 * A certificate's contents, and whether a key matches it, are not checked.
 */

export type PemKind = "certificate" | "private key";

const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([\s\S]*?)-----END \1-----/g;
/** The DER tag of a SEQUENCE, with which both certificates and private keys begin. */
const SEQUENCE = 0x30;

/**
 * Returns an error phrase such as "is encrypted: …", or undefined if the PEM is valid.
 * The caller prefixes the phrase with the Secret's key.
 * @param text the decoded value from the Secret.
 */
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

/**
 * The length of the first DER element, including its header. The second byte is either the content's length, or 0x80 plus the
 * number of length bytes that follow (X.690, 8.1.3).
 */
function derLength(bytes: Buffer): number | undefined {
  const first = bytes[1];
  if (first === undefined || first < 0x80) return first === undefined ? undefined : 2 + first;
  const count = first - 0x80;
  if (count < 1 || count > 4 || bytes.length < 2 + count) return undefined;
  return 2 + count + bytes.readUIntBE(2, count);
}
