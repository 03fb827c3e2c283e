/** A size as etcdctl shows it: `20 kB`. */
export function sizeText(bytes: number): string {
  if (bytes < 10) return `${bytes} B`;
  const power = Math.floor(Math.log10(bytes) / 3);
  const value = Math.floor((bytes / 1_000 ** power) * 10 + 0.5) / 10;
  // Go rounds a half to the even number.
  const whole = value % 2 === 0.5 ? Math.floor(value) : value.toFixed(0);
  return `${value < 10 ? value.toFixed(1) : whole} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}
