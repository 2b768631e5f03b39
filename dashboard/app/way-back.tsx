import { shortened } from '../parts/words';
import { address, link } from './router';

/** Leads back to the run whose link has opened this page. */
export function WayBack() {
  const { query } = address.value;
  const run = query.get('back');
  const after = Number(query.get('back_after'));
  if (!run) return null;
  return (
    <a class="way-back" href={link('workflows', ...run.split('/', 2)) + (after ? `?after=${after}` : '')}>
      ← Back to {shortened(run, 80)}
    </a>
  );
}
