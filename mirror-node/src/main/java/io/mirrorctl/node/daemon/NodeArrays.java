package io.mirrorctl.node.daemon;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.Mirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.cluster.PathLost;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.node.cluster.ClusterSeat;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * The arrays this node runs, by name; each of them is an NBD export.
 *
 * <p>Threading: any thread. Arrays are assembled and stopped one at a time, and can be looked at
 * meanwhile.
 */
final class NodeArrays implements ClusterSeat.Tenant {
  private static final System.Logger LOG = System.getLogger(NodeArrays.class.getName());

  private final ConcurrentSkipListMap<String, NodeArray> running = new ConcurrentSkipListMap<>();

  private final NbdExports exports;
  private final LunClaims claims;
  private final ArrayStarter starter;
  private final DiskCatalog catalog;
  private final NextStart next;
  private final EventFeed events;
  private final Env env;
  private final AwayArrays away;
  private final Optional<Namesakes> namesakes;

  /** Called for each array before it can be found. */
  private final List<Consumer<NodeArray>> before = new CopyOnWriteArrayList<>();

  /** Guards adding to and removing from {@link #running} and {@link #away}, and {@link #ended}. */
  private final ReentrantLock lock = new ReentrantLock();

  private boolean ended;

  NodeArrays(
      NbdExports exports,
      ArrayStarter starter,
      DiskCatalog catalog,
      NextStart next,
      EventFeed events,
      Env env) {
    this.exports = exports;
    this.claims = new LunClaims(exports);
    this.starter = starter;
    this.catalog = catalog;
    this.next = next;
    this.events = events;
    this.env = env;
    this.away = new AwayArrays(catalog.search(), new Back(), env);
    this.namesakes = starter.namesakes(running::values);
  }

  /** Has this called with each array from now on before anybody uses it; it may wait for disks. */
  void beforeUse(Consumer<NodeArray> listener) {
    before.add(listener);
  }

  /** All arrays, by name. */
  Collection<NodeArray> all() {
    return running.values();
  }

  /** Those that come back when the node or their disks do, as they were. */
  List<ArraySummary> halted() {
    return away.last();
  }

  /** The array with this UUID under each name by which it can be used, first if for writing too. */
  Stream<NodeArray> find(UUID uuid) {
    return running.values().stream()
        .filter(array -> array.uuid().equals(uuid) && !array.isOver())
        .sorted(Comparator.comparing(array -> array.request().readOnly()));
  }

  /** Which of them NBD clients can only read. */
  LunClaims claims() {
    return claims;
  }

  /** The host that has an array of this node attached. */
  Optional<String> attachedBy(String name) throws IOException {
    exports.awaitLeaving(name);
    return exports.attachedBy(name);
  }

  /** The same, if it is connected now. */
  Optional<String> connectedHost(String name) {
    exports.awaitLeaving(name);
    return exports.connectedHost(name, env);
  }

  /** Whether an array of this name is in use. */
  boolean runs(String name) {
    return running.containsKey(name);
  }

  /** Whether no more arrays are assembled. */
  boolean hasEnded() {
    lock.lock();
    try {
      return ended;
    } finally {
      lock.unlock();
    }
  }

  /** What keeps them out of use. */
  List<WaitSources.Away> away() {
    return away.reasons();
  }

  /** What the node's configuration lacks to find the array as it is. */
  Optional<String> gap(NodeArray array) {
    return next.gap(array);
  }

  /** A member that is in use, by the name that its array knows. */
  Optional<MeteredDisk> disk(String name) {
    return starter.disk(name);
  }

  /** Requests that began long ago are known as such from now on. */
  void turn() {
    running.values().forEach(array -> array.clients().underWay().turn());
    starter.openDisks().forEach(disk -> disk.underWay().turn());
  }

  NodeArray find(String name) throws ArrayException {
    NodeArray array = running.get(name);
    if (array == null) {
      Optional<AwayArrays.Away> gone = away.of(name);
      if (gone.isPresent()) {
        throw ArrayException.failed(gone.get().text());
      }
      throw ArrayException.failed(
          running.isEmpty()
              ? "no array %s: this node has none; assemble it first".formatted(name)
              : "no array %s: this node has %s"
                  .formatted(name, String.join(", ", running.keySet())));
    }
    return array;
  }

  /**
   * Takes an array into use.
   *
   * @param wanted the array, if more is known of it than its name and disks
   */
  NodeArray assemble(NodeRequest.Assemble request, Optional<UUID> wanted)
      throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      if (ended) {
        throw ArrayException.failed("the node is stopping");
      }
      if (away.of(request.array()).filter(AwayArrays.Away::pathLost).isEmpty()) {
        checkFree(request.array());
      }
      return start(request, request, wanted);
    } finally {
      lock.unlock();
    }
  }

  /** Refuses a name that an array of this node has. */
  void checkFree(String name) throws ArrayException {
    if (running.containsKey(name) || away.of(name).isPresent()) {
      throw ArrayException.failed("%s is assembled already; stop it first".formatted(name));
    }
  }

  /**
   * Lock held.
   *
   * @param asked what people want
   * @param now what can be done of it
   * @param wanted the array, if it is known
   */
  private NodeArray start(
      NodeRequest.Assemble asked, NodeRequest.Assemble now, Optional<UUID> wanted)
      throws IOException {
    Set<String> renamed =
        all().stream().filter(one -> !one.isCalledSoOnDisk()).map(NodeArray::name).collect(toSet());
    ArrayDecision chosen = catalog.decide(now, wanted, renamed);
    if (!now.readOnly()) {
      for (String disk : chosen.disks()) {
        checkNotRunning(disk);
      }
    }
    List<String> notices = new ArrayList<>(chosen.notices());
    Mirror mirror = starter.start(now.from(chosen.disks()), notices);
    NodeArray array = offer(asked, mirror, notices);
    boolean _ = away.forget(array.name());
    events.tell(NodeEvent.assembled(env.wallClock().instant(), array.name()));
    array
        .shared()
        .ifPresent(shared -> {
          var _ = shared.lost().thenAcceptAsync(why -> lost(array, why), env::ioWhenPossible);
          namesakes.ifPresent(Namesakes::changed);
        });
    return array;
  }

  /** Lets people and NBD clients use an array that has started. It is stopped if that fails. */
  private NodeArray offer(NodeRequest.Assemble asked, Mirror mirror, List<String> notices) {
    try {
      NodeArray array = new NodeArray(asked, mirror, notices, env.ticker());
      follow(array);
      before.forEach(one -> one.accept(array));
      claims.export(
          array.uuid(),
          array.name(),
          array.clients(),
          next.attachLock(array),
          array
              .shared()
              .map(shared -> new SharedUsersLock(shared.lockspace(), starter::nameOf, env)));
      running.put(array.name(), array); // after its export: a client that sees it connects
      return array;
    } catch (RuntimeException | Error e) {
      mirror.array().aboutToClose();
      removeExport(asked.array());
      OpenDisks.closeAfter(mirror, e);
      throw e;
    }
  }

  private void removeExport(String name) {
    try {
      exports.remove(name);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** The node has given up the array: its export goes away until its disks answer again. */
  private void lost(NodeArray array, PathLost why) {
    Optional<String> node =
        why.reachedBy().isPresent()
            ? Optional.of(starter.nameOf(why.reachedBy().getAsInt())) // may wait for ZooKeeper
            : Optional.empty();
    String reason = why.text(_ -> node.orElseThrow());
    lock.lock();
    try {
      if (running.get(array.name()) != array) {
        return; // stopped meanwhile
      }
      LOG.log(Level.WARNING, "path-lost: {0}: {1}", array.name(), reason);
      events.tell(
          NodeEvent.pathLost(env.wallClock().instant(), array.name(), why.disk(), node, reason));
      Reassembly _ = withdraw(array, reason, true);
      away.tryLater(array.name());
    } finally {
      lock.unlock();
    }
  }

  /** How arrays that were away come in again. */
  private final class Back implements AwayArrays.Door {
    @Override
    public boolean back(AwayArrays.Away gone, NodeRequest.Assemble now, BooleanSupplier unwanted)
        throws IOException {
      lock.lock();
      try {
        if (ended || unwanted.getAsBoolean() || !away.has(gone)) {
          return false;
        }
        NodeArray _ =
            start(gone.reassembly().request(), now, Optional.of(gone.reassembly().array()));
        return true;
      } finally {
        lock.unlock();
      }
    }

    @Override
    public boolean isShut() {
      return hasEnded();
    }
  }

  /** How those come back that are away. */
  List<Reassembly> comingBack() {
    return away.comebacks();
  }

  /** A clearer refusal than that the disk is in use by somebody. */
  private void checkNotRunning(String disk) throws ArrayException {
    for (NodeArray array : running.values()) {
      if (array.has(disk)) {
        throw ArrayException.failed(
            "%s is in array %s, which this node runs; stop or remove it there first"
                .formatted(disk, array.name()));
      }
    }
  }

  /** Reports the array's events from now on. */
  private void follow(NodeArray array) {
    String name = array.name();
    MirrorArray mirror = array.mirror();
    array.notices().forEach(notice -> LOG.log(Level.WARNING, "{0}: {1}", name, notice));
    next.changed(array);
    mirror.listen(event -> {
      next.happened(array, event);
      NodeEvent told = NodeEvent.of(env.wallClock().instant(), name, event);
      boolean isTrouble = told.severity().compareTo(Severity.WARNING) >= 0;
      LOG.log(isTrouble ? Level.WARNING : Level.INFO, "{0}: {1}", told.event(), told.sentence());
      events.tell(told);
    });
  }

  /** See {@link ArrayStarter#checkShareable}. */
  void checkShareable(NodeArray array, boolean force) throws IOException {
    starter.checkShareable(array, force);
  }

  /** Opens a disk and hands it to the array; it is closed if the array does not take it. */
  void give(NodeArray array, String disk, boolean force, Taker taker) throws IOException {
    checkNotRunning(disk);
    BlockDevice device = starter.openFor(array, disk, force);
    try {
      taker.take(device);
    } catch (IOException | RuntimeException | Error e) {
      OpenDisks.closeAfter(device, e);
      throw e;
    }
  }

  /** Opens a disk as for {@link #give}, has it looked at, and closes it again. */
  void look(NodeArray array, String disk, boolean force, Taker looker) throws IOException {
    checkNotRunning(disk);
    try (BlockDevice device = starter.openFor(array, disk, force)) {
      looker.take(device);
    }
  }

  /** Takes a device over, or throws. */
  @FunctionalInterface
  interface Taker {
    void take(BlockDevice device) throws IOException;
  }

  /** All arrays are about to be stopped: disks that do not answer hold nobody up for long. */
  void aboutToStop() {
    running.values().forEach(NodeArray::aboutToStop);
  }

  /** Stops an array: its NBD clients' requests are finished, then they are disconnected. */
  void stop(String name) throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      if (away.forget(name)) {
        return;
      }
      NodeArray array = find(name);
      array.aboutToStop();
      exports.remove(name);
      running.remove(name);
      array.stop();
      namesakes.ifPresent(Namesakes::changed);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Stops an array, which gets a change by that, and takes it into use again. Its NBD clients are
   * disconnected.
   *
   * @param reason that clients are given
   */
  NodeArray changeAtStop(String name, String reason, StopChange change)
      throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      NodeArray array = find(name);
      change.plan(array.mirror());
      Reassembly back = withdraw(array, reason, true);
      boolean started = false;
      try {
        NodeArray again =
            start(back.request(), back.now(catalog.search()), Optional.of(back.array()));
        started = true;
        return again;
      } finally {
        if (!started) {
          away.tryLater(name);
        }
      }
    } finally {
      lock.unlock();
    }
  }

  /** Has an array make a change when it is stopped. */
  @FunctionalInterface
  interface StopChange {
    void plan(MirrorArray array) throws IOException;
  }

  /** Stops the arrays that this node has together with others. */
  void stopShared() throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      away.forgetShared();
      IOException first = null;
      for (NodeArray array : running.values()) {
        if (array.shared().isPresent()) {
          array.aboutToStop();
          exports.remove(array.name());
          running.remove(array.name());
          first = stopped(array, first);
        }
      }
      if (first != null) {
        throw first;
      }
    } finally {
      lock.unlock();
    }
  }

  /** Stops it; returns the first failure of several stops. */
  private static IOException stopped(NodeArray array, IOException first) {
    try {
      array.stop();
      return first;
    } catch (IOException e) {
      LOG.log(Level.ERROR, "stopping {0}: {1}", array.name(), e.getMessage());
      return first == null ? e : first;
    }
  }

  /**
   * The shared arrays are of no use any more: their exports go away, and come back with {@link
   * #rejoined}. When this returns, all I/O of theirs has ended.
   */
  @Override
  public void halted(String reason) {
    lock.lock();
    try {
      for (NodeArray array : running.values()) {
        if (array.shared().isPresent()) {
          Reassembly _ = withdraw(array, reason, false);
        }
      }
    } finally {
      lock.unlock();
    }
  }

  /** Puts an array out of use; returns how it comes back. */
  private Reassembly withdraw(NodeArray array, String reason, boolean pathLost) {
    AwayArrays.Away gone = away.begin(array, reason, pathLost);
    array.aboutToStop();
    removeExport(array.name());
    try {
      array.stop();
    } catch (IOException e) {
      LOG.log(Level.INFO, "{0}: {1}", array.name(), e.getMessage());
    } catch (RuntimeException e) {
      LOG.log(Level.ERROR, "stopping " + array.name() + " failed by a bug", e);
    }
    away.put(gone);
    running.remove(array.name());
    if (pathLost) { // else the node is out of its cluster
      namesakes.ifPresent(Namesakes::changed);
    }
    return gone.reassembly();
  }

  @Override
  public void rejoined(ClusterNode node) {
    away.rejoined(node);
  }

  /** Stops all arrays, and takes no new ones. Nobody may use the exports any more. */
  void end() throws IOException {
    lock.lock();
    try {
      ended = true;
      IOException first = null;
      for (NodeArray array : running.values()) {
        first = stopped(array, first);
      }
      running.clear();
      away.clear();
      if (first != null) {
        throw first;
      }
    } finally {
      lock.unlock();
      next.awaitWritten();
    }
  }
}
