/** What outlives a reload. Storage belongs to the origin, port included, which a cookie would not. */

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
    // A browser that forbids storage keeps the value until the next reload.
  }
}
