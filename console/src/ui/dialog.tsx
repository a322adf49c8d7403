// Dialogs, their fields, and the message that reports a change.
import { FormEvent, InputHTMLAttributes, ReactNode, useEffect, useId, useLayoutEffect, useRef, useState } from 'react';
import { ApiError } from '../api';
import { visible } from '../format';
import { refreshAll } from '../poll';
import { Failure } from './layout';

interface Report {
  message: string;
  failed?: boolean;
}

/** Without a report, it removes that of an earlier success, which could be taken for the outcome of the next change. */
let showToast: (report: Report | undefined) => void = () => {};

/** The report of a success goes by itself. That of a failure stays until the user dismisses it. */
export function Toast() {
  const [success, setSuccess] = useState<Report>();
  const [failures, setFailures] = useState<Report[]>([]);
  useEffect(() => {
    showToast = (report) => (report?.failed ? setFailures((before) => [...before, report]) : setSuccess(report));
    const timer = setTimeout(() => setSuccess(undefined), 8000);
    return () => clearTimeout(timer);
  }, [success]);
  return (
    <div className="toasts" role="status">
      {failures.map((report, i) => (
        <div key={i} className="toast failed" role="alert">
          {visible(report.message)}
          <button className="small" onClick={() => setFailures(failures.filter((other) => other !== report))}>Dismiss</button>
        </div>
      ))}
      {success && <div className="toast">{visible(success.message)}</div>}
    </div>
  );
}

type DialogContent = (close: () => void) => ReactNode;
let openDialog: (content: DialogContent) => void = () => {};

/**
 * Shows the dialog of a DialogButton as it was when the user opened it. A later poll can therefore neither
 * close the dialog nor point it at another subject of the same name.
 */
export function DialogHost() {
  const [open, setOpen] = useState<{ content: DialogContent }>();
  useLayoutEffect(() => {
    openDialog = (content) => setOpen({ content });
  }, []);
  // A change may end after its dialog was closed and another one opened.
  return <>{open?.content(() => setOpen((current) => (current === open ? undefined : current)))}</>;
}

/** The browser keeps the focus inside, closes it on Escape, and then returns the focus. */
export function Dialog(props: { title: string; wide?: boolean; onClose: () => void; children: ReactNode }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useLayoutEffect(() => {
    const element = dialog.current;
    element?.showModal();
    return () => element?.close();
  }, []);
  return (
    <dialog ref={dialog} className={props.wide ? 'wide' : undefined} aria-labelledby={titleId} onClose={props.onClose}>
      <h2 id={titleId}>{visible(props.title)}</h2>
      {props.children}
    </dialog>
  );
}

/** The values of a form's fields by name. An absent or unticked field is empty. */
export type Fields = (name: string) => string;

export function fieldsOf(form: HTMLFormElement): Fields {
  const data = new FormData(form);
  return (name) => String(data.get(name) ?? '');
}

export interface FormProps {
  title: string;
  submit: string;
  /** The change destroys something. */
  danger?: boolean;
  /** A name that the user must type first. */
  confirmation?: string;
  wide?: boolean;
  /** Makes the change and returns the message that reports it. Without a message the dialog stays open. */
  run: (fields: Fields) => Promise<string | undefined>;
  onEdit?: () => void;
  children?: ReactNode;
}

export function FormDialog(props: FormProps & { onClose: () => void }) {
  const [error, setError] = useState<ApiError>();
  const [busy, setBusy] = useState(false);
  const [typed, setTyped] = useState('');
  const blocked = busy || (props.confirmation !== undefined && typed.trim() !== visible(props.confirmation).trim());
  const submit = async (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    if (blocked) return;
    setBusy(true);
    setError(undefined);
    showToast(undefined);
    const form = event.currentTarget;
    try {
      const message = await props.run(fieldsOf(form));
      if (message === undefined) return;
      showToast({ message });
      props.onClose();
      refreshAll();
    } catch (thrown) {
      const failure = ApiError.from(thrown);
      setError(failure);
      // The user may have closed the dialog while the broker worked.
      if (!form.isConnected) {
        const verdict = failure.details.outcome === 'UNKNOWN' ? 'may have failed' : 'failed';
        showToast({ message: `“${props.title}” ${verdict}: ${failure.message}`, failed: true });
      }
      // A part of the change may have been made.
      refreshAll();
    } finally {
      setBusy(false);
    }
  };
  const edited = () => {
    setError(undefined);
    props.onEdit?.();
  };
  return (
    <Dialog title={props.title} wide={props.wide} onClose={props.onClose}>
      <form onSubmit={submit} onChange={edited}>
        {props.children}
        {props.confirmation !== undefined && (
          <Input label={`Type ${visible(props.confirmation)} to confirm`} value={typed} onChange={(event) => {
            // Confirming is no edit of the form.
            event.stopPropagation();
            setTyped(event.target.value);
          }} />
        )}
        {error && <Failure error={error} changing />}
        <footer>
          <button type="button" onClick={props.onClose}>{busy ? 'Close' : 'Cancel'}</button>
          <button className={props.danger ? 'danger solid' : 'primary'} aria-disabled={blocked}>{busy ? 'Working…' : props.submit}</button>
        </footer>
      </form>
    </Dialog>
  );
}

/** What a form's change would do. Any edit of the form must `discard` it, also while it loads. */
export function usePreview<T>() {
  const [preview, setPreview] = useState<T>();
  const edits = useRef(0);
  const load = async (answer: Promise<T>) => {
    const asked = edits.current;
    const loaded = await answer;
    if (asked === edits.current) setPreview(loaded);
    return undefined;
  };
  const discard = () => {
    edits.current++;
    setPreview(undefined);
  };
  return { preview, load, discard };
}

/** A button that shows a dialog until that calls `close`. */
export function DialogButton(props: { label: string; look?: string; about?: string; children: DialogContent }) {
  return <button type="button" className={props.look} aria-label={props.about} onClick={() => openDialog(props.children)}>{props.label}</button>;
}

/** A button that asks in a dialog, and then makes a change. */
export function Action({ label, look, ...form }: FormProps & { label: string; look?: 'primary' | 'small' }) {
  return (
    <DialogButton label={label} look={`${look ?? ''} ${form.danger ? 'danger' : ''}`} about={look === 'small' ? `${label}: ${form.title}` : undefined}>
      {(close) => <FormDialog {...form} onClose={close} />}
    </DialogButton>
  );
}

export function Field({ label, hint, children }: { label: string; hint?: string; children: ReactNode }) {
  return <label className="field"><span>{label}</span>{children}{hint && <small>{hint}</small>}</label>;
}

export function Input({ label, hint, ...input }: { label: string; hint?: string } & InputHTMLAttributes<HTMLInputElement>) {
  return <Field label={label} hint={hint}><input autoComplete="off" spellCheck={false} {...input} /></Field>;
}

export function Select(props: {
  label: string; name: string; options: [value: string, label: string][]; initial?: string; onChange?: (value: string) => void;
}) {
  return (
    <Field label={props.label}>
      <select name={props.name} defaultValue={props.initial} onChange={(event) => props.onChange?.(event.target.value)}>
        {props.options.map(([value, label]) => <option key={value} value={value}>{label}</option>)}
      </select>
    </Field>
  );
}

export function Checkbox({ label, ...input }: { label: string } & InputHTMLAttributes<HTMLInputElement>) {
  return <label className="checkbox"><input type="checkbox" {...input} />{label}</label>;
}

/** Reads lines of the form name=value. */
export function parsePairs(text: string): [name: string, value: string][] {
  return text.split(/\r?\n/).filter((line) => line.trim() !== '').map((line) => {
    const at = line.indexOf('=');
    if (at < 1) throw new Error(`The line “${line}” must have the form name=value.`);
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  });
}
