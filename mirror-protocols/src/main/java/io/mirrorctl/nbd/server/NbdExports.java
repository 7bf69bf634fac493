package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteThroughDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.ReplicaService;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.nbd.failover.FailoverService;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;

/**
 * The devices that an {@link NbdServer} exports, by name. A client that specifies no export sends
 * an empty string as the name. If there is exactly one export, the empty name selects that export.
 *
 * <p>The caller keeps ownership of the devices; this class never closes them.
 *
 * <p>Threading: thread-safe, even while servers are running.
 */
public final class NbdExports {
  /** The beginning of the description by which a server that fences marks a disk or member file. */
  public static final String FENCED_DISK = "disk ";

  private static final Duration DEFAULT_DRAIN_TIMEOUT = Duration.ofSeconds(30);

  private final UnaryOperator<BlockDevice> withoutReplay;
  private final ConcurrentSkipListMap<String, Export> byName = new ConcurrentSkipListMap<>();
  private final Map<String, String> refusals = new ConcurrentHashMap<>();
  private final Map<String, Supplier<Optional<String>>> admissionChecks = new ConcurrentHashMap<>();
  private final Map<String, UUID> arrays = new ConcurrentHashMap<>();
  private final OutsideClients outsideClients = new OutsideClients();
  private volatile Optional<FailoverService> failover = Optional.empty();
  private volatile Optional<ReplicaService> replicas = Optional.empty();
  private volatile Optional<ServedPool> pool = Optional.empty();

  /** Creates exports whose clients must flush to make their writes durable. */
  public NbdExports() {
    this(UnaryOperator.identity());
  }

  private NbdExports(UnaryOperator<BlockDevice> withoutReplay) {
    this.withoutReplay = withoutReplay;
  }

  /** Returns exports that acknowledge only durable changes, unless the client is an attachment. */
  public static NbdExports writingThrough(Env env) {
    return new NbdExports(device -> new WriteThroughDevice(device, env));
  }

  /** Lets clients use the failover records of the cluster to which the exports belong. */
  public void offerFailover(FailoverService service) {
    failover = Optional.of(service);
  }

  Optional<FailoverService> failover() {
    return failover;
  }

  /** Lets the holders of grants follow the volumes behind the exports. */
  public void offerReplicas(ReplicaService service) {
    replicas = Optional.of(service);
  }

  Optional<ReplicaService> replicas() {
    return replicas;
  }

  /** Returns the clients that may use only some of the exports. */
  public OutsideClients outsideClients() {
    return outsideClients;
  }

  /**
   * Names the array behind an export, before the export is added. Outside clients can use only such
   * exports.
   */
  public void setArray(String name, UUID array) {
    arrays.put(name, array);
  }

  /** Makes the files of a pool the exports that clients see. */
  void serve(ServedPool served) {
    pool = Optional.of(served);
  }

  Optional<ServedPool> pool() {
    return pool;
  }

  /**
   * Exports a device.
   *
   * @param name at most 4096 bytes of UTF-8, without NUL
   * @param description a human-readable description; may be empty
   * @throws IllegalArgumentException if the name is not a valid NBD export name or is already in
   *     use
   */
  public void add(String name, BlockDevice device, String description) {
    add(name, device, description, false);
  }

  /**
   * Exports a device like {@link #add(String, BlockDevice, String)}, optionally read-only.
   *
   * @param readOnly whether clients may only read until {@link #allowWrites} is called
   */
  public void add(String name, BlockDevice device, String description, boolean readOnly) {
    add(
        name,
        device,
        description,
        readOnly,
        ExclusiveClientAttachLock.processLocal(),
        ExportWriteAccessLock.ALLOW_ALL);
  }

  /**
   * Exports a device like {@link #add(String, BlockDevice, String, boolean)}, with the given locks.
   *
   * @param attachLock ensures that only one client at a time has the export attached exclusively
   * @param writerLock decides which clients may write
   */
  public void add(
      String name,
      BlockDevice device,
      String description,
      boolean readOnly,
      ExclusiveClientAttachLock attachLock,
      ExportWriteAccessLock writerLock) {
    add(name, device, description, readOnly, attachLock, writerLock, () -> false);
  }

  /**
   * Exports a device with the given locks, and lets clients ask whether it has ever been written.
   *
   * @param neverWritten returns whether there is proof that the device has never been written
   */
  public void add(
      String name,
      BlockDevice device,
      String description,
      boolean readOnly,
      ExclusiveClientAttachLock attachLock,
      ExportWriteAccessLock writerLock,
      BooleanSupplier neverWritten) {
    add(
        name,
        device,
        description,
        readOnly,
        attachLock,
        Optional.empty(),
        writerLock,
        neverWritten);
  }

  /**
   * Exports a device like the other overloads, and lets several hosts attach it together.
   *
   * @param sharing admits shared attachments; empty to refuse them
   */
  public void add(
      String name,
      BlockDevice device,
      String description,
      boolean readOnly,
      ExclusiveClientAttachLock attachLock,
      Optional<SharedAttachLock> sharing,
      ExportWriteAccessLock writerLock,
      BooleanSupplier neverWritten) {
    checkString("name", name);
    checkString("description", description);
    if (byName.putIfAbsent(
            name,
            new Export(
                name,
                Optional.ofNullable(arrays.remove(name)),
                device,
                withoutReplay.apply(device),
                description,
                readOnly,
                new AttachedClient(attachLock),
                sharing,
                writerLock,
                neverWritten,
                () -> refusalOf(name)))
        != null) {
      throw new IllegalArgumentException("an NBD export named \"" + name + "\" already exists");
    }
  }

  /**
   * Sets whether clients may write to an export, provided that its device is writable. Clients
   * learn the setting when they connect.
   *
   * @return the connected writers that prevent the export from becoming read-only; if the list is
   *     not empty, the setting was not changed
   */
  public List<String> allowWrites(String name, boolean allowed) {
    Export export = byName.get(name);
    return export == null ? List.of() : export.allowWrites(allowed);
  }

  /**
   * Gives new clients of an export read-only access until {@link #allowWrites} is called.
   *
   * @return the connected clients that can continue to write
   */
  public List<String> admitOnlyReaders(String name) {
    Export export = byName.get(name);
    return export == null ? List.of() : export.admitOnlyReaders();
  }

  /**
   * Refuses new clients of the export with this name, even if it is added later, until {@link
   * #admitNewClients} is called. Afterwards, {@link #clients} lists every client that was admitted.
   */
  public void refuseNewClients(String name, String reason) {
    refusals.put(name, reason);
  }

  /** Reverses {@link #refuseNewClients}. */
  public void admitNewClients(String name) {
    refusals.remove(name);
  }

  /**
   * Sets a check that each new client must pass, before the export is added. It ends with the
   * export.
   *
   * @param refusal returns why clients are refused at the moment, if they are; it must not block
   */
  public void setAdmissionCheck(String name, Supplier<Optional<String>> refusal) {
    admissionChecks.put(name, refusal);
  }

  private Optional<String> refusalOf(String name) {
    return Optional.ofNullable(refusals.get(name))
        .or(admissionChecks.getOrDefault(name, Optional::empty));
  }

  /**
   * If clients have just disconnected from the export, waits until their sessions have ended. A
   * leftover session could cause the server to refuse an operation on the export. This method waits
   * at most one second for a busy session.
   */
  public void awaitDisconnectedSessions(String name) {
    Export export = byName.get(name);
    if (export != null) {
      try {
        export.awaitDisconnectedSessions(Export.DISCONNECT_TIMEOUT);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * Returns the host that has attached the given export, whether or not the host is currently
   * connected. If hosts share the export, the result lists their names.
   *
   * @throws IOException if the host cannot be determined
   */
  public Optional<String> attachedBy(String name) throws IOException {
    Export export = byName.get(name);
    if (export == null) {
      return Optional.empty();
    }
    Optional<String> holder = export.attachedClient().name();
    return holder.isEmpty() ? holder : joined(sharedBy(name)).or(() -> holder);
  }

  /**
   * Returns the sorted names of the hosts that share the given export, whether or not they are
   * currently connected.
   *
   * @throws IOException if the hosts cannot be determined
   */
  public List<String> sharedBy(String name) throws IOException {
    Optional<SharedAttachLock> sharing =
        Optional.ofNullable(byName.get(name)).flatMap(Export::sharing);
    return sharing.isPresent() ? sharing.get().hosts() : List.of();
  }

  private static Optional<String> joined(List<String> hosts) {
    return hosts.isEmpty() ? Optional.empty() : Optional.of(String.join(", ", hosts));
  }

  /**
   * Returns the connected host that has attached the given export, if any. If the host turns out to
   * be dead, the server closes its sessions a few seconds after this call.
   */
  public Optional<String> connectedHost(String name, Env env) {
    Export export = byName.get(name);
    if (export == null) {
      return Optional.empty();
    }
    return export
        .attachedClient()
        .probeConnectedHost(env)
        .or(() -> export.sharing().flatMap(sharing -> joined(sharing.probeConnectedHosts())));
  }

  /**
   * Removes an export like {@link #remove(String, Duration)}, allowing 30 seconds for requests in
   * flight.
   */
  public boolean remove(String name) throws InterruptedException {
    return remove(name, DEFAULT_DRAIN_TIMEOUT);
  }

  /**
   * Removes an export. Requests in flight are completed, new requests fail with ESHUTDOWN, and the
   * connections are then closed. When this method returns, the device is no longer in use.
   *
   * @param drainTimeout the time after which requests that have not reached the device are
   *     abandoned
   * @return false if there is no such export
   * @throws InterruptedException if interrupted while waiting; the export has been removed, and the
   *     caller can wait for remaining requests only through the device itself
   */
  public boolean remove(String name, Duration drainTimeout) throws InterruptedException {
    Export export = byName.remove(name);
    admissionChecks.remove(name);
    if (export == null) {
      return false;
    }
    export.close(drainTimeout);
    return true;
  }

  /** Returns the clients that are connected to an export, in no particular order. */
  public List<ConnectedClient> clients(String name) {
    Export export = byName.get(name);
    return export == null ? List.of() : export.clients();
  }

  /** Returns the export names in sorted order. */
  public List<String> names() {
    return List.copyOf(byName.keySet());
  }

  /** Returns all exports, sorted by name. */
  List<Export> all() {
    return pool.map(ServedPool::all).orElseGet(() -> List.copyOf(byName.values()));
  }

  /** Returns the export that a client selects with the given name. */
  Optional<Export> find(String name) {
    if (pool.isPresent()) {
      return pool.get().find(name);
    }
    Export named = byName.get(name);
    if (named == null && name.isEmpty()) {
      List<Export> all = all();
      return all.size() == 1 ? Optional.of(all.getFirst()) : Optional.empty();
    }
    return Optional.ofNullable(named);
  }

  private static void checkString(String what, String text) {
    if (text.indexOf('\0') >= 0) {
      throw new IllegalArgumentException("the " + what + " of an NBD export contains NUL");
    }
    int bytes = text.getBytes(StandardCharsets.UTF_8).length;
    if (bytes > NbdProtocolConstants.MAX_STRING) {
      throw new IllegalArgumentException(
          "the %s of an NBD export has %d bytes; at most %d are allowed"
              .formatted(what, bytes, NbdProtocolConstants.MAX_STRING));
    }
  }
}
