/** A random choice in which each option has its own weight. */

/**
 * Returns a random index, with a probability proportional to its weight. Returns undefined if all weights are 0.
 * @param random a number in [0, 1).
 */
export function drawByWeight(weights: readonly number[], random: number): number | undefined {
  const point = random * weights.reduce((sum, weight) => sum + weight, 0);
  let sum = 0;
  for (const [at, weight] of weights.entries()) {
    sum += weight;
    if (sum > point) return at;
  }
  return undefined;
}
