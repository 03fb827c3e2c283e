import { ChevronLeft, ChevronRight, ChevronsLeft, type LucideIcon } from 'lucide-preact';
import { useMemo } from 'preact/hooks';
import { linkTo, route } from '../route.ts';

/** A URL has only the first key of its page, so the way back is the way that the user has come. */
export function Pager({ next }: { readonly next: Uint8Array | undefined }) {
  const earlier = useMemo(() => new Map<string, string>(), []);
  const { from, ...params } = route.value.params;
  const pageAt = (from?: Uint8Array) => linkTo('keys', { ...params, from });
  if (next) earlier.set(pageAt(next), pageAt(from));
  return (
    <nav aria-label="Pages">
      <Step icon={ChevronsLeft} label="First page" to={from && pageAt()} />
      <Step icon={ChevronLeft} label="Previous page" to={earlier.get(pageAt(from))} />
      <Step icon={ChevronRight} label="Next page" to={next && pageAt(next)} />
    </nav>
  );
}

interface StepProps {
  readonly icon: LucideIcon;
  readonly label: string;
  readonly to: string | undefined;
}

/** A disabled button would lose the focus while the next page loads. */
function Step({ icon: Icon, label, to }: StepProps) {
  return (
    <button
      type="button"
      title={label}
      aria-disabled={!to}
      onClick={() => to && location.assign(to)}
    >
      <Icon size={15} aria-label={label} />
    </button>
  );
}
