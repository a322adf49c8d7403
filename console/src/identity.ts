// The user of the page, for views that depend on its rights.
import { createContext, useContext } from 'react';
import type { WhoAmIReply } from 'wire';

export const Identity = createContext<WhoAmIReply | undefined>(undefined);

/** Whether the cluster ignores logins and gives everybody every right. */
export function isOpen(me: WhoAmIReply): boolean {
  return me.authentication === 'off' && me.anonymousRights === 'all';
}

/** False if the broker may have left items out of a list, because the user may not describe them. */
export function useSeesEverything(): boolean {
  const me = useContext(Identity);
  return me !== undefined && (me.superUser || (me.method === 'anonymous' && me.anonymousRights === 'all'));
}
