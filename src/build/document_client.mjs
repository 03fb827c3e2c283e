#!/usr/bin/env node
// Generates docs/reference/client.md from the exports of src/client/index.ts. Every exported name
// needs a description. With --check the script writes nothing, and fails if the file is outdated.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';

const root = fileURLToPath(new URL('../../', import.meta.url));
const target = join(root, 'docs', 'reference', 'client.md');
const entry = join(root, 'src', 'client', 'index.ts');

const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), ts.sys.readFile);
const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, root);
const program = ts.createProgram([entry], options);
const checker = program.getTypeChecker();

const report = {
  /** Names without a description. */
  bare: [],
};

function textOf(symbol, name) {
  const text = ts.displayPartsToString(symbol.getDocumentationComment(checker));
  const tags = symbol
    .getJsDocTags(checker)
    .filter((tag) => ['param', 'returns', 'throws'].includes(tag.name))
    .map((tag) => `_@${tag.name}_ ${ts.displayPartsToString(tag.text)}`);
  if (text === '' && tags.length === 0) report.bare.push(name);
  return [text, ...tags]
    .filter((part) => part !== '' && part !== '_@throws_ EtcdError')
    .join(' ')
    .replace(/\s*\n\s*/g, ' ')
    .replace(/\{@link (\w+)\}/g, '`$1`');
}

const printer = ts.createPrinter({ removeComments: true });

/** A declaration without its body. */
function signatureOf(node) {
  const text = printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile());
  const body = node.body
    ? printer.printNode(ts.EmitHint.Unspecified, node.body, node.getSourceFile())
    : '';
  const head = body === '' ? text : text.slice(0, text.length - body.length);
  return shortened(head).replace(/[;,]$/, '');
}

/** Leaves out what the head of the page says once, and what no caller needs. */
function shortened(code) {
  return code
    .replace(/\/\*\*[\s\S]*?\*\//g, '')
    .replace(/\s+/g, ' ')
    .replace(/\b(export|declare|readonly|override|async|abstract|public) /g, '')
    .replace(/\{ [^{}:]* \}: /g, 'options: ')
    .replace(/options: ([^=]*) = \{\}/, 'options?: $1')
    .replace('options?: CallOptions)', 'options?)')
    .replace(/^(\w+\?: .*) \| undefined;$/, '$1')
    .replace(/^get (\w+)\(\)/, '$1')
    .replace(/^\*|, void, void|: this\s*;?$/g, '')
    .replace('= | ', '= ')
    .trim();
}

function isPublic(node) {
  if (node.name && ts.isPrivateIdentifier(node.name)) return false;
  if (ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal')) return false;
  const hidden = ts.ModifierFlags.Private | ts.ModifierFlags.Protected;
  if ((ts.getCombinedModifierFlags(node) & hidden) !== 0) return false;
  return !ts.isSemicolonClassElement(node);
}

/** Whether callers see the overloads of this method instead of its own signature. */
function isBehindOverloads(node) {
  const { declarations = [] } = (node.name && checker.getSymbolAtLocation(node.name)) ?? {};
  return (
    node.body !== undefined &&
    declarations.some((each) => ts.isMethodDeclaration(each) && !each.body)
  );
}

/** The signatures and descriptions of the public members of a class or an interface. */
function membersOf(node, name) {
  const own = node.members.filter((member) => isPublic(member) && !isBehindOverloads(member));
  return own.flatMap((member) => {
    if (isInternal(member) || isStandard(member, name)) return [];
    if (ts.isConstructorDeclaration(member)) {
      const shown = signatureOf(member).replace(/^constructor/, `new ${name}`);
      return name.endsWith('Error') && name !== 'EtcdError' ? [] : [[shown, '']];
    }
    // Overloads share a symbol, whose description is that of all of them.
    const signature = ts.isMethodDeclaration(member) && checker.getSignatureFromDeclaration(member);
    const isDescribed = signature && signature.getDocumentationComment(checker).length > 0;
    const symbol = isDescribed ? signature : checker.getSymbolAtLocation(member.name);
    const known = ['[Symbol.asyncDispose]', '[Symbol.dispose]', '[Symbol.asyncIterator]', 'name'];
    const text = known.includes(member.name.getText())
      ? ''
      : textOf(symbol, `${name}.${member.name.getText()}`);
    const shown = signatureOf(member);
    return [[ts.isPropertyDeclaration(member) ? shown.replace(/ = [^=>]*$/, '') : shown, text]];
  });
}

/** Whether every error, or every promise, has this member. */
function isStandard(member, owner) {
  const name = member.name?.getText();
  return owner === 'Pending' ? name !== 'exec' : owner.endsWith('Error') && name === 'name';
}

/** Whether only the client itself can call this constructor or method. */
function isInternal({ parameters = [] }) {
  return /\b(Calls|KeySpace|Channel|ViewFeed)\b/.test(
    parameters.map((each) => each.getText()).join(),
  );
}

/** The client's own classes that a class extends, directly or not. */
function basesOf(symbol) {
  if (!(symbol.flags & ts.SymbolFlags.Class)) return [];
  return checker
    .getBaseTypes(checker.getDeclaredTypeOfSymbol(symbol))
    .map((type) => type.symbol)
    .filter((base) => base.flags & ts.SymbolFlags.Class)
    .flatMap((base) => [base, ...basesOf(base)]);
}

/** The code of a constant or a type. An alias of a name shows what that name stands for. */
function definitionOf(node) {
  if (ts.isVariableDeclaration(node)) return `const ${node.getText()}`;
  if (!ts.isTypeReferenceNode(node.type) || node.type.typeArguments) return node.getText();
  const type = checker.getTypeAtLocation(node);
  return `type ${node.name.text} = ${checker.typeToString(type, node, ts.TypeFormatFlags.InTypeAlias)}`;
}

function sectionOf(symbol) {
  const [node] = symbol.declarations;
  const { name } = symbol;
  const lines = [`### ${name}`, '', textOf(symbol, name)];
  if (ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node)) {
    lines.push(...(node.heritageClauses ?? []).map((each) => `\`${each.getText()}\``), '');
    for (const [code, text] of membersOf(node, name)) {
      lines.push(text === '' ? `- \`${code}\`` : `- \`${code}\`: ${text}`);
    }
  } else {
    lines.push('', `\`${shortened(definitionOf(node))}\``);
  }
  return `${lines.join('\n').trim()}\n`;
}

const module = checker.getSymbolAtLocation(program.getSourceFile(entry));
const symbols = checker
  .getExportsOfModule(module)
  .map((symbol) =>
    symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol,
  )
  .filter((symbol) => symbol.declarations && !ts.isSourceFile(symbol.declarations[0]));
const isValue = (symbol) => (symbol.flags & ts.SymbolFlags.Value) !== 0;
const sorted = [...new Set([...symbols, ...symbols.flatMap(basesOf)])].sort((a, b) =>
  a.name < b.name ? -1 : 1,
);
const isFirst = ({ name }) => name === 'Etcd' || name === 'EtcdOptions';
const others = sorted.filter((symbol) => !isFirst(symbol));
const sections = (title, list) =>
  [`## ${title}`, '', ...list.map((symbol) => sectionOf(symbol))].join('\n');

const text = [
  '# Client reference',
  '',
  'Every export of `edgetcd/client`, and their base classes. `npm run document:client` generates this page from the source.',
  'For an introduction, see [the guide](../guide/client.md).',
  '',
  'A call that fails throws an [`EtcdError`](errors.md). A bare `options?` is `CallOptions`, a method without a return',
  'type returns its builder, and fields and arrays are read-only.',
  '',
  sections('The client', sorted.filter(isFirst)),
  sections('Classes and constants', others.filter(isValue)),
  sections(
    'Types',
    others.filter((symbol) => !isValue(symbol)),
  ),
].join('\n');

if (report.bare.length > 0) {
  console.error(`no description: ${report.bare.join(', ')}`);
  process.exit(1);
}
if (!process.argv.includes('--check')) writeFileSync(target, text);
else if (readFileSync(target, 'utf8') !== text) {
  console.error('docs/reference/client.md is not current: run npm run document:client');
  process.exit(1);
}
