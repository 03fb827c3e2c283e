declare const EDGETCD_BUILD: string | undefined;

/** A hash of the source. Our builds define it. It is null where a test runs the source itself. */
export const BUILD_ID = typeof EDGETCD_BUILD === 'undefined' ? null : EDGETCD_BUILD;
