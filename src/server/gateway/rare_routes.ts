/** The routes of operators and tools, which an isolate loads at the first request for one. */
export { showBackups } from './routes/backup_routes.ts';
export { billOf } from './routes/bill.ts';
export { answerWebRpc, preflight } from './routes/connect.ts';
export { showMembers } from './routes/members_page.ts';
export { reportObjects } from './routes/objects_report.ts';
export { restoreMember, saveMember } from './routes/operator_routes.ts';
