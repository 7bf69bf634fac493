package io.mirrorctl.node.daemon.arrays;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.Mirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Background;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.cluster.CoherenceRequiredException;
import io.mirrorctl.dlm.cluster.PathLost;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.disks.ArrayDecision;
import io.mirrorctl.node.daemon.disks.DiskCatalog;
import io.mirrorctl.node.daemon.disks.OpenDisks;
import io.mirrorctl.node.daemon.disks.Reassembly;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.Events;
import io.mirrorctl.node.daemon.meter.MeteredDisk;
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
 * The arrays this node runs, by name. Each is offered to every {@link FrontEnd}.
 *
 * <p>Threading: any thread. Arrays are assembled and stopped one at a time, and can be looked at
 * meanwhile.
 */
public final class NodeArrays implements ClusterMembership.Tenant {
  private static final System.Logger LOG = System.getLogger(NodeArrays.class.getName());

  private final ConcurrentSkipListMap<String, NodeArray> running = new ConcurrentSkipListMap<>();
  private final ConcurrentSkipListMap<String, AwayArray> away = new ConcurrentSkipListMap<>();

  private final List<FrontEnd> frontEnds = new CopyOnWriteArrayList<>();
  private final ArrayStarter starter;
  private final DiskCatalog catalog;
  private final NextStart next;
  private final EventFeed events;
  private final Env env;
  private final ReassemblyBackoff backoff;
  private final Optional<Namesakes> namesakes;

  /** Called for each array before it can be found. */
  private final List<Consumer<NodeArray>> before = new CopyOnWriteArrayList<>();

  /** Guards adding to and removing from {@link #running} and {@link #away}, and {@link #ended}. */
  private final ReentrantLock lock = new ReentrantLock();

  private boolean ended;

  public NodeArrays(
      ArrayStarter starter, DiskCatalog catalog, NextStart next, EventFeed events, Env env) {

    this.starter = starter;
    this.catalog = catalog;
    this.next = next;
    this.events = events;
    this.env = env;
    this.backoff = new ReassemblyBackoff(env);
    this.namesakes = starter.namesakes(running::values);
  }

  /** Has this called with each array from now on before anybody uses it; it may wait for disks. */
  public void beforeUse(Consumer<NodeArray> listener) {
    before.add(listener);
  }

  /** All arrays, by name. */
  public Collection<NodeArray> all() {
    return running.values();
  }

  /** The array with this UUID under each name by which it can be used, first if for writing too. */
  public Stream<NodeArray> find(UUID uuid) {
    return running.values().stream()
        .filter(array -> array.uuid().equals(uuid) && !array.isOver())
        .sorted(Comparator.comparing(array -> array.request().readOnly()));
  }

  /** Adds a front end. This must happen before the first array is assembled. */
  public void offerThrough(FrontEnd frontEnd) {
    frontEnds.add(frontEnd);
  }

  /** Returns the front ends in the order in which they were added. */
  public List<FrontEnd> frontEnds() {
    return List.copyOf(frontEnds);
  }

  /** The host that has an array of this node attached. */
  public Optional<String> attachedBy(String name) throws IOException {
    for (FrontEnd frontEnd : frontEnds) {
      Optional<String> host = frontEnd.attachedBy(name);
      if (host.isPresent()) {
        return host;
      }
    }
    return Optional.empty();
  }

  /** Whether an array of this name is in use. */
  public boolean runs(String name) {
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

  /** Those that come back when the node or their disks do, by name. */
  public Collection<AwayArray> away() {
    return away.values();
  }

  /** What the node's configuration lacks to find the array as it is. */
  public Optional<String> gap(NodeArray array) {
    return next.gap(array);
  }

  /** A member that is in use, by the name that its array knows. */
  public Optional<MeteredDisk> disk(String name) {
    return starter.disk(name);
  }

  /** Requests that began long ago are known as such from now on. */
  public void turn() {
    running.values().forEach(array -> array.clients().underWay().turn());
    starter.openDisks().forEach(disk -> disk.underWay().turn());
  }

  public NodeArray find(String name) throws ArrayException {
    NodeArray array = running.get(name);
    if (array == null) {
      AwayArray gone = away.get(name);
      if (gone != null) {
        throw ArrayException.failed(gone.text());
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
  public NodeArray assemble(NodeRequest.Assemble request, Optional<UUID> wanted)
      throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      if (ended) {
        throw ArrayException.failed("the node is stopping");
      }
      AwayArray gone = away.get(request.array());
      if (gone == null || !gone.pathLost()) {
        checkFree(request.array());
      }
      return start(request, request, wanted);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Starts a shared array without its missing members, if {@link DegradedStarts} allows that now.
   *
   * @param unwanted checked when no other start or stop can intervene
   * @return whether the array has started
   */
  boolean startDegraded(
      NodeRequest.Assemble asked, UUID uuid, long sinceMillis, BooleanSupplier unwanted)
      throws IOException {
    if (asked.readOnly() || !starter.degradedStarts().isDue(asked.array(), uuid, sinceMillis)) {
      return false;
    }
    var degraded =
        NodeRequest.Assemble.of(asked.array(), asked.disks())
            .withRun(true)
            .withCoherent(asked.coherent());
    lock.lock();
    try {
      if (ended || runs(asked.array()) || unwanted.getAsBoolean()) {
        return false;
      }
      NodeArray _ = start(asked, degraded, Optional.of(uuid), StartMode.PROVEN_DEGRADED);
      return true;
    } finally {
      lock.unlock();
    }
  }

  /** Records that an operator has stopped an array for which this node was waiting. */
  void abandoned(UUID uuid) {
    starter.degradedStarts().stoppedByOperator(uuid, false);
  }

  /** Refuses a name that an array of this node has. */
  public void checkFree(String name) throws ArrayException {
    if (running.containsKey(name) || away.containsKey(name)) {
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
    return start(asked, now, wanted, StartMode.AS_REQUESTED);
  }

  private NodeArray start(
      NodeRequest.Assemble asked, NodeRequest.Assemble now, Optional<UUID> wanted, StartMode mode)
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
    Mirror mirror;
    try {
      mirror = starter.start(chosen.request(), mode, notices);
    } catch (CoherenceRequiredException e) {
      LOG.log(Level.INFO, "{0} starts as a coherent array, as on the other nodes", now.array());
      return start(asked.withCoherent(true), now.withCoherent(true), wanted, mode);
    }
    NodeArray array = offer(asked, wanted.isPresent(), mirror, notices);
    away.remove(array.name());
    events.tell(Events.assembled(events.now(), array.name()));
    array
        .shared()
        .ifPresent(shared -> {
          Background.onSuccess(shared.lost(), why -> env.ioWhenPossible(() -> lost(array, why)));
          namesakes.ifPresent(Namesakes::changed);
        });
    return array;
  }

  /** Lets people and NBD clients use an array that has started. It is stopped if that fails. */
  private NodeArray offer(
      NodeRequest.Assemble asked, boolean foundByUuid, Mirror mirror, List<String> notices) {
    try {
      NodeArray array = new NodeArray(asked, foundByUuid, mirror, notices, env.ticker());
      follow(array);
      before.forEach(one -> one.accept(array));
      frontEnds.forEach(frontEnd -> frontEnd.offer(array));
      running.put(array.name(), array); // after its export: a client that sees it connects
      return array;
    } catch (RuntimeException | Error e) {
      mirror.array().aboutToClose();
      removeExport(asked.array());
      OpenDisks.closeAfter(mirror, e);
      throw e;
    }
  }

  private void withdrawFromClients(String name) throws InterruptedException {
    for (FrontEnd frontEnd : frontEnds) {
      frontEnd.withdraw(name);
    }
  }

  private void removeExport(String name) {
    try {
      withdrawFromClients(name);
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
      events.tell(Events.pathLost(events.now(), array.name(), why.disk(), node, reason));
      Reassembly _ = withdraw(array, reason, true);
      tryLater(array.name());
    } finally {
      lock.unlock();
    }
  }

  private void tryLater(String name) {
    backoff.lost(name, () -> tryReturn(name));
  }

  /** True if there is nothing left to do. */
  private boolean tryReturn(String name) {
    AwayArray gone = away.get(name);
    try {
      if (gone != null && gone.pathLost() && bringBack(gone, () -> false)) {
        LOG.log(Level.INFO, "{0}: its disks answer again, it is back in use", name);
      }
      return true;
    } catch (IOException | RuntimeException e) {
      LOG.log(Level.INFO, "{0} is not back in use yet: {1}", name, e.getMessage());
      return false;
    }
  }

  /**
   * Returns whether the array is in use again: not if this very absence is over.
   *
   * @param unwanted asked when nothing else can come in between
   */
  private boolean bringBack(AwayArray gone, BooleanSupplier unwanted) throws IOException {
    Reassembly back = gone.reassembly(env.millis());
    NodeRequest.Assemble now;
    try {
      now = back.now(catalog.search()); // may take long
    } catch (IOException incomplete) {
      bringBackDegraded(gone, unwanted, incomplete);
      return true;
    }
    lock.lock();
    try {
      if (ended || unwanted.getAsBoolean() || !gone.equals(away.get(gone.name()))) {
        return false;
      }
      NodeArray _ = start(back.request(), now, Optional.of(back.array()));
      return true;
    } finally {
      lock.unlock();
    }
  }

  private void bringBackDegraded(AwayArray gone, BooleanSupplier unwanted, IOException incomplete)
      throws IOException {
    Reassembly back = gone.reassembly();
    BooleanSupplier obsolete = () -> unwanted.getAsBoolean() || !gone.equals(away.get(gone.name()));
    try {
      if (startDegraded(back.request(), back.array(), gone.sinceMillis(), obsolete)) {
        return;
      }
    } catch (IOException e) {
      throw new IOException(DegradedStarts.explain(incomplete.getMessage(), e), e);
    }
    throw incomplete;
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
      NodeEvent told = Events.of(events.now(), name, event);
      boolean isTrouble = told.severity().compareTo(Severity.WARNING) >= 0;
      events.tell(told, LOG, isTrouble ? Level.WARNING : Level.INFO);
    });
  }

  /** See {@link ArrayStarter#checkShareable}. */
  public void checkShareable(NodeArray array, boolean force) throws IOException {
    starter.checkShareable(array, force);
  }

  /** Opens a disk that the array is to get; see {@link ArrayStarter#openFor}. */
  public BlockDevice openFor(NodeArray array, String disk, boolean force) throws IOException {
    checkNotRunning(disk);
    return starter.openFor(array, disk, force);
  }

  /** All arrays are about to be stopped: disks that do not answer hold nobody up for long. */
  public void aboutToStop() {
    running.values().forEach(NodeArray::aboutToStop);
  }

  /** Stops an array: its NBD clients' requests are finished, then they are disconnected. */
  public void stop(String name) throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      AwayArray gone = away.remove(name);
      if (gone != null) {
        abandoned(gone.reassembly().array());
        return;
      }
      NodeArray array = find(name);
      array.aboutToStop();
      withdrawFromClients(name);
      running.remove(name);
      boolean last =
          array
              .shared()
              .filter(
                  shared -> shared.lockspace().view().slotsIn(SlotState.Member.class).size() <= 1)
              .isPresent();
      try {
        array.stop();
      } finally {
        starter.degradedStarts().stoppedByOperator(array.uuid(), last);
      }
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
  public NodeArray changeAtStop(String name, String reason, StopChange change)
      throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      NodeArray array = find(name);
      change.plan(array.mirror());
      Reassembly back = withdraw(array, reason, true);
      try {
        return start(back.request(), back.now(catalog.search()), Optional.of(back.array()));
      } catch (IOException | RuntimeException | Error e) {
        tryLater(name);
        throw e;
      }
    } finally {
      lock.unlock();
    }
  }

  /** Has an array make a change when it is stopped. */
  @FunctionalInterface
  public interface StopChange {
    void plan(MirrorArray array) throws IOException;
  }

  /** Stops the arrays that this node has together with others. */
  public void stopShared() throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      away.values().removeIf(AwayArray::shared);
      IOException first = null;
      for (NodeArray array : running.values()) {
        if (array.shared().isPresent()) {
          array.aboutToStop();
          withdrawFromClients(array.name());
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
    AwayArray gone = AwayArray.of(array, reason, pathLost, env.millis());
    array.aboutToStop();
    removeExport(array.name());
    try {
      array.stop();
    } catch (IOException e) {
      LOG.log(Level.INFO, "{0}: {1}", array.name(), e.getMessage());
    } catch (RuntimeException e) {
      LOG.log(Level.ERROR, "stopping " + array.name() + " failed because of a bug", e);
    }
    away.put(gone.name(), gone);
    running.remove(array.name());
    if (pathLost) { // else the node is out of its cluster
      namesakes.ifPresent(Namesakes::changed);
    }
    return gone.reassembly();
  }

  /** Brings back what the node had in use in its cluster. */
  @Override
  public void rejoined(ClusterNode node) {
    BooleanSupplier over = () -> node.ended().isPresent();
    for (AwayArray gone : away().stream().filter(one -> !one.pathLost()).toList()) {
      if (over.getAsBoolean() || hasEnded()) {
        return;
      }
      try {
        boolean _ = bringBack(gone, over);
      } catch (IOException | RuntimeException e) {
        LOG.log(Level.WARNING, "{0} is not back in use yet: {1}", gone.name(), e.getMessage());
        if (!over.getAsBoolean()
            && away.replace(gone.name(), gone, gone.forItsDisks(e.getMessage()))) {
          tryLater(gone.name());
        }
      }
    }
  }

  /** Stops all arrays, and takes no new ones. Nobody may use the exports any more. */
  public void end() throws IOException {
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
