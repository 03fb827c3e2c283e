// An object imports the code of its member inside `blockConcurrencyWhile`, which allows 30 s.
// Vitest compiles that code at its first import, which may take longer on a busy machine.
import '../../src/server/object/member/roles.ts';
