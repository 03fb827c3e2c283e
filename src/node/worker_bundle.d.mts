export const workerBundle: {
  bundle: true;
  format: 'esm';
  platform: 'browser';
  target: string;
  conditions: string[];
  external: string[];
  define: Record<string, string>;
};
