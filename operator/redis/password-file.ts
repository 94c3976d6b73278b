/** A password that is read again for each login, because the tokens of managed services expire within minutes. */

import { readFileSync } from "node:fs";

export class PasswordFile {
  /**
   * Whether a login with this file has ever succeeded. If so, a refused login is retried, because the file may soon get a new
   * token.
   */
  hasWorked = false;
  readonly #path: string;
  #last: string;

  constructor(path: string, contents: Buffer) {
    this.#path = path;
    this.#last = toPassword(contents);
  }

  /** Reads the password. If the file is unreadable or empty, as it can be while it is replaced, returns the previous password. */
  read(): string {
    try {
      this.#last = toPassword(readFileSync(this.#path)) || this.#last;
    } catch {
      // The file cannot be read now, so keep the previous password.
    }
    return this.#last;
  }
}

function toPassword(contents: Buffer): string {
  return contents.toString().replace(/\r?\n$/, "");
}
