// Runs oidc-provider for one client, whose tokens have the group "staff": provider.mjs HOST:PORT SECONDS
import { generateKeyPairSync } from 'node:crypto';
import Provider from 'oidc-provider';

const [address, seconds] = process.argv.slice(2);
const [host, port] = address.split(':');
const provider = new Provider(`http://${address}`, {
  jwks: { keys: [generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })] },
  clients: [{ client_id: 'billing', client_secret: 'secret', grant_types: ['client_credentials'], redirect_uris: [], response_types: [] }],
  extraTokenClaims: () => ({ groups: ['staff'] }),
  ttl: { ClientCredentials: Number(seconds) },
  features: {
    clientCredentials: { enabled: true },
    devInteractions: { enabled: false },
    resourceIndicators: {
      defaultResource: () => 'urn:varve',
      getResourceServerInfo: () => ({ audience: 'varve', scope: '', accessTokenFormat: 'jwt' }),
    },
  },
});
provider.listen(Number(port), host, () => console.log('listening'));
