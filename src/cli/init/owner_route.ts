import { OWNER_LINE, OWNER_LINE_HONO } from '../../shared/api/owner_route.ts';

/** What the user adds to a Worker whose form this program does not know. */
export const ROUTE_BY_HAND =
  "for the commands and the console, add the owner's route, which is closed until you set its " +
  `secret. With \`const gateway = createGateway()\`, begin the fetch handler with\n  ${OWNER_LINE}\n` +
  `or a Hono app with\n  ${OWNER_LINE_HONO}`;

const HANDLER =
  /^export default \{\r?\n(?:[ \t].*\r?\n|\r?\n)*?([ \t]+)async fetch\((\w+)[^,()]*, (\w+)[^()]*\)[^{}\n]*\{\r?\n/m;
const HONO_APP = /^const (\w+) = new Hono(?:<.*>)?\(\);?\r?\n/m;

/** Whether the source has the route, or is the gateway itself, which serves all commands. */
export function isOperable(text: string): boolean {
  return /\.operate\b|\{[^{}]*\bdefault\b[^{}]*\} from ['"]edgetcd['"]/.test(text);
}

/** The main module with the owner's route; null unless it has one of the two usual forms. */
export function withOwnerRoute(path: string, text: string): string | null {
  const [, own] = /^const (\w+) = createGateway\(/m.exec(text) ?? [];
  if (own === undefined && /\b(gateway|createGateway)\b/.test(text)) return null;
  // The project's type of `env` lacks MEMBER until `wrangler types` has run.
  const cast = own === undefined && /\.m?tsx?$/.test(path) ? ' as never' : '';
  const named = (line: string, request: string, env: string) =>
    line.replace(/\b(request|(?:c\.)?env|gateway)\b/g, (word) => {
      if (word === 'gateway') return own ?? word;
      return word === 'request' ? request : env + cast;
    });
  const [handler, indent = '', request = '', env = ''] = HANDLER.exec(text) ?? [];
  const [hono, app = ''] = HONO_APP.exec(text) ?? [];
  const isApp = hono !== undefined && new RegExp(`^export default ${app}\\b`, 'm').test(text);
  const [place, line] = isApp
    ? [hono, named(OWNER_LINE_HONO, '', 'c.env').replace('app', app)]
    : [handler, indent + indent + named(OWNER_LINE, request, env)];
  if (place === undefined) return null;
  const routed = text.replace(place, () => `${place}${line}\n`);
  if (own !== undefined) return routed;
  return `${routed.trimEnd()}\n\nimport { createGateway } from 'edgetcd';\nconst gateway = createGateway();\n`;
}
