// The console's entry: the login, the frame around every page, and the choice of the page.
import { Component, ReactNode, useEffect, useRef, useState } from 'react';
import { createRoot } from 'react-dom/client';
import type { WhoAmIReply } from 'wire';
import { ApiError, fetchHealth, fetchSamples, Health, read } from '../api';
import { sentence, visible } from '../format';
import { addSamples } from '../history';
import { Identity, isOpen } from '../identity';
import { Polled, usePoll } from '../poll';
import { href, MESSAGING, Route, useRoute } from '../route';
import { authorization, forgetPassword, watchLogin } from '../session';
import '../style/index.css';
import { chooseTheme, useTheme } from '../theme';
import { DialogHost, Toast } from '../ui/dialog';
import { Icon } from '../ui/icon';
import { Empty, Failure, Loaded, Page } from '../ui/layout';
import { AccessPage } from '../views/access';
import { ClientsPage } from '../views/clients';
import { ConsumersPage } from '../views/consumers';
import { EventsPage } from '../views/events';
import { ExchangePage, ExchangesPage } from '../views/exchanges';
import { GroupPage, GroupsPage } from '../views/groups';
import { ChangePassword, LoginPage } from '../views/login';
import { healthSummary, OverviewPage } from '../views/overview';
import { PoliciesPage } from '../views/policies';
import { QueuePage } from '../views/queue';
import { QueuesPage } from '../views/queues';
import { SettingsPage } from '../views/settings';
import { TopicPage } from '../views/topic';
import { TopicsPage } from '../views/topics';
import { TransactionPage, TransactionsPage } from '../views/transactions';
import { VirtualHostsPage } from '../views/virtual_hosts';

const SECTIONS = ['overview', 'events', 'topics', 'groups', 'transactions', 'queues', 'clients', 'access', 'settings'] as const;
const SECTION_TITLES: Partial<Record<string, string>> = { access: 'Users and ACLs', settings: 'Cluster settings' };

function View({ route, health, me }: { route: Route; health: Polled<Health>; me: WhoAmIReply }) {
  const [section = 'overview', name, tab] = route.path;
  const host = route.query.get('vhost') || '/';
  switch (section) {
    case 'overview':
      return <OverviewPage health={health} />;
    case 'events':
      return <EventsPage />;
    case 'topics':
      return name ? <TopicPage name={name} tab={tab} query={route.query} /> : <TopicsPage />;
    case 'groups':
      return name ? <GroupPage name={name} /> : <GroupsPage />;
    case 'transactions':
      return name ? <TransactionPage id={name} /> : <TransactionsPage />;
    case 'queues':
      return name ? <QueuePage key={host} host={host} name={name} /> : <QueuesPage host={host} />;
    case 'exchanges':
      return name ? <ExchangePage key={host} host={host} name={name} /> : <ExchangesPage host={host} />;
    case 'consumers':
      return <ConsumersPage host={host} />;
    case 'policies':
      return <PoliciesPage host={host} />;
    case 'vhosts':
      return <VirtualHostsPage host={host} />;
    case 'clients':
      return <ClientsPage />;
    case 'access':
      return <AccessPage tab={name} user={route.query.get('user') ?? undefined} me={me} />;
    case 'settings':
      return <SettingsPage />;
    default:
      return <Page title="Not found"><Empty title="There is no such page">Choose one from the menu.</Empty></Page>;
  }
}

/** Keeps the menu usable when a page cannot be drawn. */
class PageGuard extends Component<{ children: ReactNode }, { error?: ApiError }> {
  override state: { error?: ApiError } = {};

  static getDerivedStateFromError(thrown: unknown) {
    return { error: ApiError.from(thrown) };
  }

  override render() {
    const { error } = this.state;
    return error ? <Failure error={error}>This page could not be shown. Reload it to try again.</Failure> : this.props.children;
  }
}

function focusSearch(event: KeyboardEvent) {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target instanceof Element && event.target.closest('input, textarea, select, dialog')) return;
  const search = document.querySelector<HTMLInputElement>('input[type=search]');
  if (search) event.preventDefault();
  search?.focus();
}

function logOut() {
  forgetPassword();
  location.reload();
}

function Sidebar(props: { section: string; health: Polled<Health>; me: WhoAmIReply; logIn: () => void }) {
  const { me } = props;
  const otherTheme = useTheme() === 'dark' ? 'light' : 'dark';
  const summary = healthSummary(props.health);
  return (
    <aside className="sidebar">
      <a className="brand" href="#/"><img src="console/icon.svg" alt="" />varve</a>
      <nav aria-label="Sections">
        {SECTIONS.map((name) => (
          <a key={name} href={href([name])} aria-current={name === props.section ? 'page' : undefined}>
            <Icon name={name} />{SECTION_TITLES[name] ?? sentence(name)}
          </a>
        ))}
      </nav>
      <footer>
        {summary && <a className={`status ${summary.tone}`} href="#/">{summary.text}</a>}
        <button onClick={() => chooseTheme(otherTheme)}><Icon name={otherTheme} />{sentence(otherTheme)} theme</button>
        {me.method === 'password' && <ChangePassword user={me.user} />}
        <div className="user">
          <span>{isOpen(me) ? 'Authentication is off' : visible(me.user)}</span>
          {authorization() !== undefined && <button onClick={logOut}>Log out</button>}
          {me.method === 'anonymous' && !isOpen(me) && <button onClick={props.logIn}>Log in</button>}
        </div>
      </footer>
    </aside>
  );
}

function Frame({ me, logIn }: { me: WhoAmIReply; logIn: () => void }) {
  const route = useRoute();
  const health = usePoll(fetchHealth);
  // The charts of the overview fill while any page is open.
  usePoll(() => fetchSamples().then(addSamples), 2000);
  const main = useRef<HTMLElement>(null);
  const [section = 'overview'] = route.path;
  const page = href(route.path.slice(0, section === 'access' ? 1 : 2));
  const firstPage = useRef(true);
  useEffect(() => {
    if (!firstPage.current) main.current?.focus({ preventScroll: true });
    firstPage.current = false;
    window.scrollTo(0, 0);
  }, [page]);
  return (
    <div className="frame">
      <button className="skip" onClick={() => main.current?.focus()}>Skip to the content</button>
      <Sidebar section={MESSAGING.includes(section) ? 'queues' : section} health={health} me={me} logIn={logIn} />
      <main ref={main} tabIndex={-1}>
        <Identity.Provider value={me}>
          <PageGuard key={page}><View route={route} health={health} me={me} /><DialogHost /></PageGuard>
        </Identity.Provider>
      </main>
      <Toast />
    </div>
  );
}

/** Asks who the user is until the broker answers, which it may not while it starts. */
function Connecting({ onKnown, logIn }: { onKnown: (me: WhoAmIReply) => void; logIn: () => void }) {
  const asked = usePoll(() => read('SecurityService/WhoAmI', {}).then(onKnown));
  // A suspended broker does not ask for a login, but shows the overview and the events to an operator.
  if (asked.error?.reason === 'STARTING') {
    return <main className="centered"><Failure error={asked.error}><button className="link" onClick={logIn}>Log in as an operator</button></Failure></main>;
  }
  return <main className="centered"><Loaded polled={asked}>{() => null}</Loaded></main>;
}

function App() {
  const [me, setMe] = useState<WhoAmIReply>();
  const [login, setLogin] = useState<{ lost?: ApiError }>();
  // The first request of a page without a password is refused too, but has lost nothing.
  useEffect(() => watchLogin((cause, hadPassword) => setLogin((shown) => shown ?? { lost: hadPassword || me ? cause : undefined })), [me]);
  const enter = (known: WhoAmIReply) => {
    setMe(known);
    setLogin(undefined);
  };
  if (login) return <LoginPage lost={login.lost} onLogin={enter} onCancel={me !== undefined && me.authentication !== 'required' ? logOut : undefined} />;
  return me ? <Frame me={me} logIn={() => setLogin({})} /> : <Connecting onKnown={enter} logIn={() => setLogin({})} />;
}

document.addEventListener('keydown', focusSearch);
createRoot(document.getElementById('root') ?? document.body).render(<App />);
