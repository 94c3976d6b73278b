/** A password that is read again for each login, because the tokens of managed services expire within minutes. */

import { readFileSync } from "node:fs";

export class PasswordFile {
  /**
   * True once a login with a password from this file has succeeded. From then on, a refused login is retried: the password is
   * probably a token that has expired, and the file may soon get a new one.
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
