// Writes messages.ts into a directory: the API's messages for the client, as types and as a table
// that its codecs read. The generic runtime would be most of the client's bundle. generate.mjs runs
// this script after it has generated the files that are read here.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ScalarType } from '@bufbuild/protobuf';
import { RPCS } from '../shared/api/methods.ts';
import { descriptorOf } from '../shared/api/protobuf/descriptors.ts';

/** Integers that identify something rather than count it: all their bits matter. */
const idName = /(^|_)(id|lease|leader)$|ID$/i;

const scalars = new Map([
  [ScalarType.BYTES, ['b', 'Uint8Array']],
  [ScalarType.STRING, ['s', 'string']],
  [ScalarType.BOOL, ['t', 'boolean']],
]);
const integers = [ScalarType.INT32, ScalarType.UINT32, ScalarType.INT64, ScalarType.UINT64];

/** The messages and enumerations that the API's methods use. */
class Vocabulary {
  messages = new Map();
  enums = new Map();

  collect(message) {
    const name = nameOf(message);
    const known = this.messages.get(name);
    if (known && known.typeName !== message.typeName) throw new Error(`${name} is there twice`);
    if (known) return;
    const made = { typeName: message.typeName, fields: [] };
    this.messages.set(name, made);
    made.fields = message.fields.map((field) => {
      const [letter, type] = this.#kindOf(field);
      const repeated = field.fieldKind === 'list';
      // The messages of etcd keep their shape where a server does not set a field of our own.
      const isOwn = field.number >= 1000 || field.name === 'deadline_ms';
      const optional =
        isOwn || field.oneof !== undefined || (field.message !== undefined && !repeated);
      const flag = repeated ? '*' : optional ? '?' : '';
      return { name: field.name, number: field.number, code: `${flag}${letter}`, type, flag };
    });
  }

  /** The letter of the field's kind in the table, and its type. */
  #kindOf(field) {
    if (field.message) {
      this.collect(field.message);
      return [`@${nameOf(field.message)}`, nameOf(field.message)];
    }
    if (field.enum) {
      this.enums.set(nameOf(field.enum), field.enum);
      return [`#${nameOf(field.enum)}`, nameOf(field.enum)];
    }
    const known = scalars.get(field.scalar);
    if (known) return known;
    if (!integers.includes(field.scalar)) throw new Error(`${field.name}: a type that is new here`);
    const isId = idName.test(field.name) && field.name !== 'watch_id';
    // So do those of a counter.
    const isCounted =
      field.parent.name.startsWith('Increment') && !/^(ttl|deadline_ms)$/.test(field.name);
    if (!isId && !isCounted) return ['n', 'number'];
    return [field.scalar === ScalarType.UINT64 ? 'u' : 'i', 'bigint'];
  }
}

function nameOf({ typeName, file }) {
  return typeName.slice(file.proto.package.length + 1).replaceAll('.', '');
}

/** The name of the property: mod_revision becomes modRevision, other names stay as they are. */
function propertyOf(name) {
  return name.replace(/_([a-z])/g, (_, letter) => letter.toUpperCase());
}

function interfaceText([name, { typeName, fields }]) {
  const lines = fields.map(({ name: field, type, flag }) => {
    const property = `  readonly ${propertyOf(field)}${flag === '?' ? '?' : ''}: `;
    return `${property}${flag === '*' ? `readonly ${type}[]` : type};\n`;
  });
  return `/** ${typeName} */\nexport interface ${name} {\n${lines.join('')}}\n`;
}

function enumText([name, { typeName, values }]) {
  const names = values.map((value) => `'${value.name}'`).join(' | ');
  return `/** ${typeName} */\nexport type ${name} = ${names};\n`;
}

function tableLines({ messages, enums }) {
  const ofMessages = [...messages].map(([name, { fields }]) =>
    [name, ...fields.map((field) => `${field.name}=${field.number}${field.code}`)].join(' '),
  );
  const ofEnums = [...enums].map(([name, { values }]) =>
    [`#${name}`, ...values.map((value) => `${value.name}=${value.number}`)].join(' '),
  );
  return [...ofMessages, ...ofEnums];
}

const vocabulary = new Vocabulary();
const methods = RPCS.map((method) => {
  const [input, output] = [method.input, method.output].map(descriptorOf);
  vocabulary.collect(input);
  vocabulary.collect(output);
  return { ...method, request: nameOf(input), answer: nameOf(output) };
});

/** The methods of one kind, with their types. */
function methodsText(name, what, isOfKind) {
  const lines = methods
    .filter(({ kind }) => isOfKind(kind))
    .map(
      ({ path, request, answer }) =>
        `  readonly '${path}': { readonly request: ${request}; readonly response: ${answer} };\n`,
    );
  return `/** ${what} */\nexport interface ${name} {\n${lines.join('')}}\n`;
}

/** The client cannot import the table of methods, which would be a large part of its bundle. */
function pathsText(name, what, has) {
  const lines = methods.filter(has).map(({ path }) => `  '${path}',\n`);
  return `/** ${what} */\nexport const ${name}: readonly string[] = [\n${lines.join('')}];\n`;
}

/** The common part of the names of a method's messages. RangeStream takes the request of Range. */
function stemOf(request, answer) {
  const stem = answer.replace(/Response$/, '');
  if (request === `${stem.replace('Stream', '')}Request`) return stem;
  throw new Error(`${request} is answered by ${answer}`);
}

const text = [
  '// Generated by src/build/generate_messages.mjs from proto/. Do not edit.\n',
  ...[...vocabulary.messages].map(interfaceText),
  ...[...vocabulary.enums].map(enumText),
  methodsText('UnaryMethods', 'One request, one answer.', (kind) => kind === 'unary'),
  methodsText('StreamMethods', 'A stream of answers.', (kind) => kind !== 'unary'),
  '/** The messages of each method, without the Request or Response at the end. */\n',
  'export const METHOD_MESSAGES = {\n',
  ...methods.map(({ path, request, answer }) => `  '${path}': '${stemOf(request, answer)}',\n`),
  '} as const;\n',
  pathsText('READ_PATHS', 'The methods without effects.', ({ effect }) => effect === 'read'),
  pathsText('KEYED_PATHS', 'The methods that take an idempotency key.', ({ keyedAs }) => keyedAs),
  pathsText(
    'WAITING_PATHS',
    'The methods whose response waits for an event.',
    ({ waits }) => waits,
  ),
  `/** Message by message: name=number and kind; see src/client/transport/schema.ts. */\n`,
  `export const MESSAGES = \`\n${tableLines(vocabulary).join('\n')}\n\`;\n`,
].join('');

writeFileSync(join(process.argv[2], 'messages.ts'), text);
