/** Controls glibc's allocator. With another C library these calls do nothing. */

import { quietly } from "./quietly.ts";

const M_TRIM_THRESHOLD = -1;
const M_MMAP_THRESHOLD = -3;

interface Allocator {
  readonly malloc_trim: (padBytes: bigint) => unknown;
  readonly mallopt: (parameter: number, value: number) => unknown;
}

let allocator: Allocator | undefined;

/**
 * Releases the allocator's free pages to the OS. By itself, glibc trims only the end of its heap, so hundreds of megabytes can
 * stay resident after a burst of small buffers. Shrinking the cache would then free no memory.
 */
export function returnFreePages(): void {
  allocator ??= findAllocator();
  allocator.malloc_trim(0n);
}

/**
 * Makes buffers of up to `largestBytes` reuse freed heap memory. Up to `keptBytes` of free memory stay at the end of the heap.
 * With the launcher's malloc settings, each large buffer gets a new mmap. Faulting in those pages takes longer than filling them.
 */
export function reuseFreePages(largestBytes: number, keptBytes: number): void {
  allocator ??= findAllocator();
  allocator.mallopt(M_MMAP_THRESHOLD, largestBytes);
  allocator.mallopt(M_TRIM_THRESHOLD, keptBytes);
}

function findAllocator(): Allocator {
  try {
    const signatures = {
      malloc_trim: { arguments: ["u64"], return: "i32" },
      mallopt: { arguments: ["i32", "i32"], return: "i32" },
    } as const;
    return quietly(() => process.getBuiltinModule("node:ffi").dlopen("libc.so.6", signatures)).functions;
  } catch {
    return { malloc_trim: () => 0, mallopt: () => 0 };
  }
}
