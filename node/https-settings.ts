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

/** Undefined for plain HTTP. Throws `EnvironmentError`. */
function readHttps(text: Text): HttpsSettings | undefined {
  const [certificateFile, keyFile] = [text('CONCLAVE_TLS_CERT_FILE', ''), text('CONCLAVE_TLS_KEY_FILE', '')];
  const hasFiles = certificateFile !== '' || keyFile !== '';
  const wanted = text('CONCLAVE_HTTPS', hasFiles ? 'on' : 'off');
  if (wanted !== 'on' && (wanted !== 'off' || hasFiles)) {
    const problem =
      wanted === 'off' ? 'is off, but a certificate or its key is set' : `is ${quoted(wanted)}, not one of off, on`;
    throw new EnvironmentError('CONCLAVE_HTTPS', problem, 'on');
  }
  if (!hasFiles) return wanted === 'on' ? 'selfSigned' : undefined;
  if (certificateFile === '') throw wrongCertificate('is missing beside CONCLAVE_TLS_KEY_FILE');
  if (keyFile === '') throw wrongKey('is missing beside CONCLAVE_TLS_CERT_FILE');
  return { certificateFile, keyFile };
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
  const https = readHttps(text);
  const adminHost = text('CONCLAVE_ADMIN_HOST', '127.0.0.1');
  const adminUrl = text('CONCLAVE_ADMIN_URL', `${https === undefined ? 'http' : 'https'}://127.0.0.1:${adminPort}`);
  if (https !== undefined && URL.parse(adminUrl)?.protocol !== 'https:') {
    const problem = `is ${quoted(adminUrl)}, not an https URL, but this node serves HTTPS`;
    throw new EnvironmentError('CONCLAVE_ADMIN_URL', problem, 'https://node-1.example.org:8000');
  }
  // In a container the API is bound to all addresses, and the engine decides who reaches it.
  const isPlainExposed = https === undefined && !isLoopback(text('CONCLAVE_ADMIN_PUBLISHED_ON', adminHost));
  return { adminHost, adminPort, adminUrl, https, isPlainExposed };
}

export const plainApiWarning = ({ adminHost }: AdminSettings): string =>
  `the API is bound to ${adminHost} without HTTPS, so tokens and data cross the network in clear text. Set ` +
  'CONCLAVE_HTTPS=on, or CONCLAVE_TLS_CERT_FILE and CONCLAVE_TLS_KEY_FILE';
