/** A member of this deployment, as the gateway needs it to reach the member. */
export interface MemberHint {
  readonly name: string;
  readonly isLearner: boolean;
  /** Where the platform should create its object; null leaves the choice to the platform. */
  readonly location: string | null;
}
