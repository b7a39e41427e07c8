import { isIP } from 'node:net';
import { quoted } from './environment-error.ts';
import { missingBeside, readSection, type ValuesOf, type Variables } from './setting.ts';
import { apiSettings } from './settings.ts';

export interface CertificateFiles {
  certificateFile: string;
  keyFile: string;
}

/** The operator's files, or `selfSigned` for a certificate that the node makes. */
export type HttpsSettings = CertificateFiles | 'selfSigned';

type ApiValues = ValuesOf<typeof apiSettings>;

const plainHttpName = apiSettings.allowsPlain.variable;

const plainAdvice = `If nobody else can read the traffic, as behind a proxy on a private network, ${plainHttpName}=on allows plain HTTP.`;

function filesOf({ certificateFile, keyFile, https }: ApiValues): CertificateFiles | undefined {
  if (certificateFile === undefined && keyFile === undefined) return undefined;
  if (https === false) throw apiSettings.https.invalid('is off, but a certificate or its key is set');
  if (certificateFile === undefined) throw missingBeside(apiSettings.certificateFile, apiSettings.keyFile);
  if (keyFile === undefined) throw missingBeside(apiSettings.keyFile, apiSettings.certificateFile);
  return { certificateFile, keyFile };
}

/** Undefined for plain HTTP. `isExposed`: whether other machines may reach the API. Throws `EnvironmentError`. */
function httpsOf(values: ApiValues, isExposed: boolean): HttpsSettings | undefined {
  const asked = filesOf(values) ?? (values.https ? 'selfSigned' : undefined);
  if (values.allowsPlain) {
    if (asked === undefined) return undefined;
    throw apiSettings.allowsPlain.invalid('is on, but so is HTTPS', 'Remove one of the settings.');
  }
  if (!isExposed) return asked;
  if (values.https !== false) return asked ?? 'selfSigned';
  throw apiSettings.https.invalid('is off, but other machines may reach the API', `Remove it. ${plainAdvice}`);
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
export function readAdmin(variables: Variables): AdminSettings & Pick<ApiValues, 'corsOrigins'> {
  const values = readSection(apiSettings, variables);
  const { adminHost, adminPort, corsOrigins } = values;
  // In a container the API is bound to all addresses, and the engine decides who reaches it.
  const isExposed = !isLoopback(values.publishedOn ?? adminHost);
  const https = httpsOf(values, isExposed);
  const adminUrl = values.adminUrl ?? `${https === undefined ? 'http' : 'https'}://127.0.0.1:${adminPort}`;
  if (https !== undefined && URL.parse(adminUrl)?.protocol !== 'https:') {
    const problem = `is ${quoted(adminUrl)}, not an https URL, but this node serves HTTPS`;
    const advice = `Give one such as https://node-1.example.org:8000.${isExposed ? ` ${plainAdvice}` : ''}`;
    throw apiSettings.adminUrl.invalid(problem, advice);
  }
  return { adminHost, adminPort, adminUrl, corsOrigins, https, isPlainExposed: isExposed && https === undefined };
}

export const plainApiWarning = ({ adminHost }: AdminSettings): string =>
  `the API is bound to ${adminHost} without HTTPS, so tokens and data cross the network in clear text. Remove ${plainHttpName}`;
