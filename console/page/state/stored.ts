/** Keeps values across reloads in localStorage. Unlike a cookie, localStorage is not shared with other ports of the host. */

type Name = "session" | "theme";

export function readStored(name: Name): string | null {
  try {
    return localStorage.getItem(`pika.${name}`);
  } catch {
    return null;
  }
}

export function store(name: Name, value: string): void {
  try {
    localStorage.setItem(`pika.${name}`, value);
  } catch {
    // The browser forbids storage. The caller's copy in memory still lasts until the next reload.
  }
}
