/** Like etcd, every door takes a token with or without the scheme `Bearer`. */
export function bareToken(sent: string | null | undefined): string | null {
  return sent?.replace(/^bearer /i, '') ?? null;
}
