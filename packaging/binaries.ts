/** Reads the platform of a program or library from its header, so that a cross build cannot ship a foreign binary. */

/** The architecture of this machine, as images and krew name it. */
export const HOST_ARCHITECTURE = process.arch === "x64" ? "amd64" : process.arch;

/** The number of bytes that `platformOfBinary` needs. */
export const HEADER_BYTES = 20;

const ELF_MAGIC = 0x7f454c46;
const ELF_MACHINES: Readonly<Record<number, string>> = { 62: "amd64", 183: "arm64" };
const MACH_O_MAGIC = 0xcffaedfe;
const MACH_O_CPUS: Readonly<Record<number, string>> = { 7: "amd64", 12: "arm64" };

/** Returns a name such as `linux/arm64`, or undefined if the file is neither ELF nor 64-bit Mach-O. */
export function platformOfBinary(header: Buffer): string | undefined {
  if (header.length < HEADER_BYTES) return undefined;
  const magic = header.readUInt32BE(0);
  if (magic === ELF_MAGIC) return `linux/${ELF_MACHINES[header.readUInt16LE(18)] ?? "other"}`;
  if (magic === MACH_O_MAGIC) return `darwin/${MACH_O_CPUS[header.readUInt16LE(4)] ?? "other"}`;
  return undefined;
}
