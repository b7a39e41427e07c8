import { isIP } from 'node:net';
import { EnvironmentError, quoted } from './environment-error.ts';

export interface CertificateFiles {
  certificateFile: string;
  keyFile: string;
}

/** The operator's files, or `selfSigned` for a certificate that the node makes. */
export type HttpsSettings = CertificateFiles | 'selfSigned';

type Text = (name: string, otherwise: string) => string;

export const wrongCertificate = (problem: string): EnvironmentError =>
  new EnvironmentError('CONCLAVE_TLS_CERT_FILE', problem, '/etc/conclave/fullchain.pem');
export const wrongKey = (problem: string): EnvironmentError =>
  new EnvironmentError('CONCLAVE_TLS_KEY_FILE', problem, '/etc/conclave/privkey.pem');

const plainHttpName = 'CONCLAVE_UNSAFE_PLAIN_HTTP';

const plainAdvice = `If nobody else can read the traffic, as behind a proxy on a private network, ${plainHttpName}=on allows plain HTTP.`;

/** Undefined if the variable is not set. */
function readSwitch(text: Text, name: string): boolean | undefined {
  const value = text(name, '');
  if (value === 'on' || value === 'off') return value === 'on';
  if (value === '') return undefined;
  throw new EnvironmentError(name, `is ${quoted(value)}, not one of off, on`, 'on');
}

function readFiles(text: Text): CertificateFiles | undefined {
  const [certificateFile, keyFile] = [text('CONCLAVE_TLS_CERT_FILE', ''), text('CONCLAVE_TLS_KEY_FILE', '')];
  if (certificateFile === '' && keyFile === '') return undefined;
  if (readSwitch(text, 'CONCLAVE_HTTPS') === false)
    throw new EnvironmentError('CONCLAVE_HTTPS', 'is off, but a certificate or its key is set', 'on');
  if (certificateFile === '') throw wrongCertificate('is missing beside CONCLAVE_TLS_KEY_FILE');
  if (keyFile === '') throw wrongKey('is missing beside CONCLAVE_TLS_CERT_FILE');
  return { certificateFile, keyFile };
}

/** Undefined for plain HTTP. `isExposed`: whether other machines may reach the API. Throws `EnvironmentError`. */
function readHttps(text: Text, isExposed: boolean): HttpsSettings | undefined {
  const wanted = readSwitch(text, 'CONCLAVE_HTTPS');
  const asked = readFiles(text) ?? (wanted ? 'selfSigned' : undefined);
  if (readSwitch(text, plainHttpName)) {
    if (asked === undefined) return undefined;
    throw new EnvironmentError(plainHttpName, 'is on, but so is HTTPS', { advice: 'Remove one of the settings.' });
  }
  if (!isExposed) return asked;
  if (wanted !== false) return asked ?? 'selfSigned';
  const advice = `Remove it. ${plainAdvice}`;
  throw new EnvironmentError('CONCLAVE_HTTPS', 'is off, but other machines may reach the API', { advice });
}

const isLoopback = (host: string): boolean =>
  isIP(host) === 0 ? host.toLowerCase() === 'localhost' : /^(?:(?:::ffff:)?127\.|[0:]+:0*1$)/i.test(host);

export interface AdminSettings {
  adminHost: string;
  adminPort: number;
  adminUrl: string;
  https: HttpsSettings | undefined;
  /** Whether other machines may reach the API without TLS. */
  isPlainExposed: boolean;
}

/** Reads where and how the API is served. Throws `EnvironmentError`. */
export function readAdmin(text: Text, adminPort: number): AdminSettings {
  const adminHost = text('CONCLAVE_ADMIN_HOST', '127.0.0.1');
  // In a container the API is bound to all addresses, and the engine decides who reaches it.
  const isExposed = !isLoopback(text('CONCLAVE_ADMIN_PUBLISHED_ON', adminHost));
  const https = readHttps(text, isExposed);
  const adminUrl = text('CONCLAVE_ADMIN_URL', `${https === undefined ? 'http' : 'https'}://127.0.0.1:${adminPort}`);
  if (https !== undefined && URL.parse(adminUrl)?.protocol !== 'https:') {
    const problem = `is ${quoted(adminUrl)}, not an https URL, but this node serves HTTPS`;
    const advice = `Give one such as https://node-1.example.org:8000.${isExposed ? ` ${plainAdvice}` : ''}`;
    throw new EnvironmentError('CONCLAVE_ADMIN_URL', problem, { advice });
  }
  return { adminHost, adminPort, adminUrl, https, isPlainExposed: isExposed && https === undefined };
}

export const plainApiWarning = ({ adminHost }: AdminSettings): string =>
  `the API is bound to ${adminHost} without HTTPS, so tokens and data cross the network in clear text. Remove ${plainHttpName}`;
