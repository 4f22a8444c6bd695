// Calls the public Node.js client etcd3 over TLS, and records the responses: keys, watches, leases,
// locks, elections, users and roles.
//
//   record.mjs CLIENT-URL x 5  PEER-URL x 5
//
// RAFTLAB_CERTIFICATES names the directory with the certificates, and NODE_PATH the one with the
// client. For the format of the recording, see `../src/main.rs`.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

// Only `require` searches NODE_PATH.
const { Etcd3, Range } = createRequire(import.meta.url)('etcd3');

const POLL_INTERVAL_MILLIS = 50;
const clients = [];

/** Returns a client of one member, with a certificate and perhaps a user. */
function connect(member, certificate, auth) {
  const read = (file) => readFileSync(`${process.env.RAFTLAB_CERTIFICATES}/${file}`);
  const credentials = {
    rootCertificate: read('ca.pem'),
    certChain: read(`${certificate}.pem`),
    privateKey: read(`${certificate}-key.pem`),
  };
  // Node.js sends only a host name as the server's name, not an address.
  const hosts = process.argv[1 + member].replace('127.0.0.1', 'localhost');
  clients.push(new Etcd3({ hosts, credentials, auth }));
  return clients.at(-1);
}

/** Records the source text of a function, and its result or error. */
async function record(call) {
  let answer;
  try {
    answer = (await call()) ?? null;
  } catch (error) {
    answer = { raised: error.constructor.name, message: error.message };
  }
  const readable = (_, value) => {
    if (value?.type === 'Buffer') return Buffer.from(value.data).toString('latin1');
    // A user or a role contains its client.
    return value?.client ? value.name : value;
  };
  const text = call.toString().replace('() => ', '').replaceAll('=>', '->').replace(/\s+/g, ' ');
  console.log(`${text} => ${JSON.stringify(answer, readable)}`);
}

/** Waits until a condition holds. The test ends a program that waits too long. */
async function until(condition) {
  while (!(await condition())) await sleep(POLL_INTERVAL_MILLIS);
}

async function keys(m1, m2) {
  await record(() => m1.put('a').value('1').exec());
  await record(() => m2.get('a').exec());
  await record(() => m1.put('a').value('2').getPrevious());
  await record(() => m1.if('a', 'Value', '==', '2').then(m1.put('b').value('x')).commit());
  await record(() => m1.stm().transact(async (tx) => tx.put('a').value(`${await tx.get('a')}!`)));
  await record(() => m1.getAll().strings());
  await record(() => m1.get('a').revision(1000).exec());
  await record(() => m1.cluster.memberList({}));
  const watcher = await m2.watch().key('b').create();
  const deleted = once(watcher, 'delete');
  await record(() => m1.delete().key('b').exec());
  await record(() => deleted);
  await watcher.cancel();
  const lease = m1.lease(600);
  await record(() => lease.put('leased').value('x').exec());
  await record(() => lease.revoke());
  await record(() => m1.get('leased').string());
}

async function locks(one, other) {
  const lock = await one.lock('app/door').acquire();
  await record(() => other.lock('app/door').do(() => 'inside'));
  await record(() => lock.release());
  await record(() => other.lock('app/door').do(() => 'inside'));
}

async function elections(one, other) {
  const [chair, sameChair] = [one, other].map((client) => client.election('chair'));
  await record(() => chair.leader());
  const first = await chair.campaign('one').wait();
  const observer = await sameChair.observe();
  const second = sameChair.campaign('two');
  const won = second.wait();
  await until(async () => (await one.getAll().prefix('election/chair/').count()) === 2);
  await record(() => sameChair.leader());
  await record(() => first.proclaim('one again'));
  await until(() => observer.leader() === 'one again');
  await record(() => first.resign());
  await won;
  await until(() => observer.leader() === 'two');
  await record(() => chair.leader());
  await observer.cancel();
  await record(() => second.resign());
  await record(() => chair.leader());
}

async function users(root) {
  await record(() => root.user('root').create('secret'));
  await record(() => root.user('root').addRole('root'));
  await record(() => root.user('alice').create('secret'));
  await record(() => root.user('alice').create('again'));
  await record(() => root.role('app').create());
  await record(() => root.role('app').create());
  await record(() => root.role('app').grant({ permission: 'Readwrite', range: Range.prefix('app/') }));
  await record(() => root.role('app').grant({ permission: 'Read', key: 'a' }));
  await record(() => root.role('app').permissions());
  await record(() => root.role('missing').addUser('alice'));
  await record(() => root.role('app').addUser('alice'));
  await record(() => root.user('alice').roles());
  await record(() => root.getRoles());
  await record(() => root.auth.authEnable());

  // The certificate names the user, unless the client has a password.
  await record(() => root.getUsers());
  const [alice, bob] = [connect(1, 'alice'), connect(1, 'bob')];
  await record(() => alice.get('a').string());
  await record(() => alice.put('a').value('x').exec());
  await record(() => bob.get('a').string());
  const mistaken = connect(1, 'nameless', { username: 'alice', password: 'wrong' });
  await record(() => mistaken.get('a').string());
  const withToken = connect(1, 'root', { username: 'alice', password: 'secret' });
  await record(() => withToken.put('app/1').value('one').exec());
  await record(() => withToken.getAll().strings());
  await record(() => withToken.getUsers());
  await locks(alice, withToken);

  // The token ends, and the client gets a new one.
  await record(() => root.user('alice').setPassword('secret'));
  await record(() => withToken.get('app/1').string());
  await record(() => root.role('app').revoke({ permission: 'Read', key: 'a' }));
  await record(() => alice.get('a').string());
  await record(() => root.user('alice').removeRole('app'));
  await record(() => withToken.get('app/1').string());
  await record(() => root.role('app').delete());
  await record(() => root.user('alice').delete());
  await record(() => root.auth.authDisable());
  await record(() => bob.get('a').string());
}

const [m1, m2] = [connect(1, 'root'), connect(2, 'root')];
await keys(m1, m2);
await locks(m1, m2);
await elections(m1, m2);
await users(m1);
clients.forEach((client) => client.close());
// The client leaves the connections open on which it has authenticated.
process.stdout.write('', () => process.exit(0));
