package io.mirrorctl.node.daemon.inventory;

import com.google.common.io.MoreFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.OutsideClients;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.OutsideClient;
import io.mirrorctl.node.daemon.VolumeReplication;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Stores the outside clients, and passes their rights to the node's NBD servers; see
 * docs/clients.md. The records are kept in ZooKeeper, or in the state directory of a node without a
 * cluster. A node that cannot read them keeps the rights that it has read last.
 *
 * <p>Threading: any thread.
 */
public final class ClientRegistry implements Closeable {
  private static final String KIND = "clients";
  private static final System.Logger LOG = System.getLogger(ClientRegistry.class.getName());
  private static final Duration INTERVAL = Duration.ofSeconds(1);

  private final NodeConfig config;
  private final Optional<NamedTextRecordStore> store;
  private final Optional<SingleHostPort> port;
  private final RunningArrayRegistry arrays;
  private final NbdExports exports;
  private final Supplier<List<Endpoint>> addresses;
  private final NodeAddressRegistry peers;
  private final Env env;
  private final AtomicLong changes = new AtomicLong(1);

  /** Guards {@link #port} and the following fields. */
  private final ReentrantLock lock = new ReentrantLock();

  private long changesRead;
  private Map<String, ClientRecord> clients = Map.of();
  private boolean serving;
  private String portFailure = "";

  private volatile Optional<Future<?>> periodic = Optional.empty();
  private volatile List<OutsideClient> outdated = List.of();

  /**
   * Creates the registry.
   *
   * @param addresses returns the addresses at which the node serves NBD
   */
  public ClientRegistry(
      NodeConfig config,
      Optional<ClusterMembership> membership,
      RunningArrayRegistry arrays,
      NbdExports exports,
      Supplier<List<Endpoint>> addresses,
      Env env) {
    this.config = config;
    this.arrays = arrays;
    this.exports = exports;
    this.addresses = addresses;
    this.peers = new NodeAddressRegistry(config, membership);
    this.env = env;
    this.store =
        membership.isPresent()
            ? Optional.of(new ZooKeeperRecordStore(membership.get(), KIND))
            : statePath(config, KIND).map(FileRecordStore::new);
    this.port =
        statePath(config, "client-port")
            .filter(_ ->
                membership.isEmpty()
                    && config.tls().clientAuthority().isEmpty()
                    && config.nbd().stream().noneMatch(Endpoint.Tcp.class::isInstance))
            .map(directory -> new SingleHostPort(directory, exports, env));
  }

  private static Optional<Path> statePath(NodeConfig config, String extension) {
    return config
        .scan()
        .last()
        .map(
            file -> file.resolveSibling(MoreFiles.getNameWithoutExtension(file) + "." + extension));
  }

  /** Reads the records. Call this method before the node listens, so that it refuses no client. */
  public void load() {
    poll();
  }

  /** Follows the records, and opens the port of a single host. Call this once the arrays run. */
  public void start() {
    lock.lock();
    try {
      serving = true;
      poll();
      periodic = store.map(_ -> env.repeat("follow the clients", INTERVAL, this::poll));
    } finally {
      lock.unlock();
    }
  }

  private void poll() {
    if (store.isEmpty() || !lock.tryLock()) {
      return;
    }
    try {
      refresh();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot read the clients: {0}", e.getMessage());
    } finally {
      lock.unlock();
    }
  }

  private void onChanged() {
    changes.incrementAndGet();
    env.ioWhenPossible(this::poll);
  }

  private void refresh() throws IOException {
    if (store() instanceof ZooKeeperRecordStore shared) {
      shared.watch(this::onChanged);
    }
    while (changes.get() != changesRead) {
      long seen = changes.get();
      clients = readAll();
      exports.outsideClients().replace(rights());
      changesRead = seen;
    }
    if (port.isPresent()) {
      updatePort(port.get());
    }
    List<String> authorities = authorityFingerprints();
    outdated =
        clients.entrySet().stream()
            .filter(one -> one.getValue().isOutdated(authorities))
            .map(one -> describe(one.getKey(), one.getValue(), true))
            .toList();
  }

  private Map<String, ClientRecord> readAll() throws IOException {
    Map<String, ClientRecord> records = new TreeMap<>();
    store()
        .readAll()
        .forEach((name, text) -> {
          try {
            records.put(name, VersionedJsonCodec.decode(text, ClientRecord.class));
          } catch (IOException e) {
            LOG.log(
                Level.WARNING,
                "the client {0} is refused: {1}; revoke it, and add it again",
                name,
                e.getMessage());
          }
        });
    return records;
  }

  private Map<String, OutsideClients.Rights> rights() {
    Map<String, OutsideClients.Rights> all = new HashMap<>();
    clients.forEach((name, client) -> {
      var rights =
          new OutsideClients.Rights(
              name,
              Set.copyOf(client.arrays()),
              client.readOnly(),
              OutsideClient.replicatedBy(name));
      client.credentials().forEach(one -> all.put(one.certificate(), rights));
    });
    return all;
  }

  /** A port that cannot be opened must not keep the host from using its own arrays. */
  private void updatePort(SingleHostPort own) {
    try {
      if (serving && !clients.isEmpty()) {
        own.open();
      } else {
        own.close();
      }
      portFailure = "";
    } catch (IOException e) {
      if (!portFailure.equals(e.toString())) {
        LOG.log(
            Level.WARNING,
            "outside clients cannot connect: {0}; the node keeps trying",
            e.getMessage());
      }
      portFailure = e.toString();
    }
  }

  /** Returns the file with the servers' authorities, unless the first client must create it. */
  private Optional<Path> authorityFile() {
    return port.isPresent()
        ? port.filter(_ -> !clients.isEmpty()).map(SingleHostPort::authorityFile)
        : config.tls().clientAuthority();
  }

  private List<String> authorityFingerprints() throws IOException {
    Optional<Path> file = authorityFile().filter(_ -> !clients.isEmpty());
    return file.isEmpty()
        ? List.of()
        : TlsContexts.certificates(file.get()).stream().map(OutsideClients::fingerprint).toList();
  }

  /** Returns the clients whose latest files lack an authority of this node. Does not block. */
  public List<OutsideClient> outdated() {
    return outdated;
  }

  /** Answers {@link NodeRequest.ServerAuthorities}. */
  public String serverAuthorities() throws IOException {
    lock.lock();
    try {
      refresh();
      Optional<Path> file = authorityFile();
      if (port.isEmpty()
          && (file.isEmpty()
              || addresses.get().stream().noneMatch(Endpoint.Tcp.class::isInstance))) {
        throw new CommandException(
            ExitCode.FAILED,
            "node %s has no TCP address that requires certificates, so it cannot limit a client to its volumes; if setup created the cluster, complete mirrorctl upgrade on all hosts, and otherwise start the node with --nbd HOST:PORT, --tls-cert, --tls-key and --tls-ca"
                .formatted(config.name()));
      }
      // The node's file may also hold its private key.
      return file.isEmpty() ? "" : TlsContexts.certificatesAsPem(file.get());
    } finally {
      lock.unlock();
    }
  }

  /** Answers {@link NodeRequest.Clients}. */
  public List<OutsideClient> list() throws IOException {
    return readAll().entrySet().stream()
        .map(one ->
            describe(
                one.getKey(),
                one.getValue(),
                outdated.stream().anyMatch(old -> old.name().equals(one.getKey()))))
        .toList();
  }

  private OutsideClient describe(String name, ClientRecord client, boolean isOutdated) {
    List<String> volumes =
        Stream.concat(client.arrays().stream(), OutsideClient.replicatedBy(name).stream())
            .map(this::nameOf)
            .toList();
    return new OutsideClient(name, volumes, client.readOnly(), isOutdated);
  }

  private String nameOf(UUID array) {
    return arrays.find(array).map(RunningArray::name).findFirst().orElse(array.toString());
  }

  /** Executes {@link NodeRequest.AddClient}. */
  public List<String> add(NodeRequest.AddClient request) throws IOException {
    List<UUID> uuids = new ArrayList<>();
    for (String volume : request.volumes()) {
      uuids.add(arrays.find(volume).uuid());
    }
    Optional<String> added =
        Optional.of(
            VersionedJsonCodec.encode(
                new ClientRecord(uuids, request.readOnly(), List.of(request.credentials()))));
    lock.lock();
    try {
      openPort(request.port());
      change(
          request.client(),
          current -> {
            if (current.isPresent() && !current.equals(added)) {
              throw new CommandException(
                  ExitCode.FAILED,
                  "the client %1$s already exists; for new files, run mirrorctl client renew %1$s, and for other rights, revoke it first"
                      .formatted(request.client()));
            }
            return added;
          });
      return urls();
    } finally {
      lock.unlock();
    }
  }

  private void openPort(Optional<OutsideClient.Port> settings) throws IOException {
    if (settings.isPresent() != serverAuthorities().isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED, "another command has just changed the clients; repeat this one");
    }
    if (settings.isPresent()) {
      port.orElseThrow().create(settings.get());
    }
  }

  /** Replaces the grant of an array, and returns the addresses of the nodes. */
  public List<Endpoint> grant(UUID array, VolumeReplication.Grant request) throws IOException {
    String text =
        VersionedJsonCodec.encode(
            new ClientRecord(List.of(), true, List.of(request.credentials())));
    lock.lock();
    try {
      openPort(request.port());
      change(OutsideClient.grantOf(array), _ -> Optional.of(text));
      return nodeAddresses().toList();
    } finally {
      lock.unlock();
    }
  }

  /** Removes the grant of an array, if it has one. */
  public void revokeGrant(UUID array) throws IOException {
    if (store().readAll().containsKey(OutsideClient.grantOf(array))) {
      var _ = revoke(OutsideClient.grantOf(array));
    }
  }

  /** Executes {@link NodeRequest.RenewClient}. */
  public List<String> renew(NodeRequest.RenewClient request) throws IOException {
    lock.lock();
    try {
      change(
          request.client(),
          current -> {
            ClientRecord record =
                VersionedJsonCodec.decode(
                    current.orElseThrow(() -> unknown(request.client())), ClientRecord.class);
            return Optional.of(VersionedJsonCodec.encode(record.with(request.credentials())));
          });
      return urls();
    } finally {
      lock.unlock();
    }
  }

  /** Executes {@link NodeRequest.RevokeClient}. */
  public NodeRequest.Outcome revoke(String client) throws IOException {
    if (!store().readAll().containsKey(client)) {
      throw unknown(client);
    }
    lock.lock();
    try {
      change(client, _ -> Optional.empty());
    } finally {
      lock.unlock();
    }
    return new NodeRequest.Outcome(
        "client %s is revoked, and the nodes close its connections".formatted(client));
  }

  private static CommandException unknown(String client) {
    return new CommandException(
        ExitCode.FAILED, "there is no client %s; see mirrorctl client list".formatted(client));
  }

  private void change(String client, ClusterTextRecordStore.Change change) throws IOException {
    store().change(client, change);
    changes.incrementAndGet();
    poll(); // The change is stored, even if this node cannot read it back now.
  }

  private NamedTextRecordStore store() throws CommandException {
    return store.orElseThrow(() ->
        new CommandException(
            ExitCode.FAILED,
            "this node cannot store clients, because it has neither a cluster nor a state directory"));
  }

  private List<String> urls() {
    return nodeAddresses()
        .map(address -> new NbdUri(true, address, "", Optional.empty()).toString())
        .toList();
  }

  private Stream<Endpoint> nodeAddresses() {
    Stream<Endpoint> own =
        port.map(SingleHostPort::addresses).orElseGet(addresses).stream()
            .filter(Endpoint.Tcp.class::isInstance)
            .map(address -> NodeAddressRegistry.advertisedAddress(address).orElse(address));
    return Stream.concat(own, peers.nbdAddresses().values().stream().flatMap(List::stream))
        .distinct();
  }

  /** Closes the port of a single host. Call this method before the arrays stop. */
  @Override
  public void close() throws IOException {
    periodic.ifPresent(task -> task.cancel(false));
    if (port.isEmpty()) {
      return; // A thread that waits for ZooKeeper may hold the lock.
    }
    lock.lock();
    try {
      serving = false;
      port.get().close();
    } finally {
      lock.unlock();
    }
  }
}
