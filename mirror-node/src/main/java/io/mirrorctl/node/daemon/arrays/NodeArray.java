package io.mirrorctl.node.daemon.arrays;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.base.Ticker;
import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.Mirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.Members;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.env.Background;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.dlm.cluster.ClusterArray;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.ArrayDecision;
import io.mirrorctl.node.daemon.disks.Reassembly;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import java.io.IOException;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;

/**
 * An array this node runs. Changes of its disks and its end come one after the other.
 *
 * <p>Threading: any thread.
 */
public final class NodeArray {
  private final NodeRequest.Assemble request;
  private final boolean foundByUuid;
  private final Mirror mirror;
  private final UUID uuid;
  private final MeteredDevice clients;
  private final ImmutableSet<String> firstDisks;
  private final ImmutableList<String> notices;
  private final boolean wasDegraded;
  private final MemberRisks risks;

  /** Held while {@link #stopped} changes, and disks are opened for the array and given to it. */
  private final ReentrantLock changes = new ReentrantLock();

  private volatile boolean stopped;

  /** Whether this node has given it up; it is stopped after that. */
  private volatile boolean lost;

  private final AtomicReference<Optional<String>> namesake =
      new AtomicReference<>(Optional.empty());

  /**
   * @param request that it was assembled by
   * @param foundByUuid see {@link #wasFoundByUuid}
   * @param notices what people should know about the disks that it was assembled from
   */
  NodeArray(
      NodeRequest.Assemble request,
      boolean foundByUuid,
      Mirror mirror,
      List<String> notices,
      Ticker ticker) {
    this.foundByUuid = foundByUuid;
    this.request = request;
    this.mirror = mirror;
    this.uuid = mirror.array().status().uuid();
    this.clients = new MeteredDevice(mirror.device(), ticker);
    this.risks = new MemberRisks(request.array(), mirror.array());
    this.firstDisks = disks();
    this.notices = ImmutableList.copyOf(notices);
    this.wasDegraded = status().degraded();
    shared()
        .ifPresent(array -> {
          Background.onSuccess(array.lost(), _ -> lost = true);
        });
  }

  /** What is done to the array's disks. */
  @FunctionalInterface
  public interface Change {
    void apply() throws IOException, InterruptedException;
  }

  /** Whether it has ended with all that its clients had written on stable storage. */
  boolean hasKeptAll() {
    return shared().map(ClusterArray::hasKeptAll).orElseGet(() -> mirror.array().hasKeptAll());
  }

  /**
   * How often unflushed writes of its clients may have been lost. None were by an array that this
   * node has given up: others go on with its disks.
   */
  long losses() {
    return lost ? 0 : clients.losses();
  }

  public String name() {
    return request.array();
  }

  public UUID uuid() {
    return uuid;
  }

  /** Returns whether the node searched for all members, instead of using an operator's list. */
  boolean wasFoundByUuid() {
    return foundByUuid;
  }

  /** Whether its superblocks know it by the name that it has here. */
  boolean isCalledSoOnDisk() {
    String full = status().setName();
    return full.substring(full.indexOf(':') + 1).equals(name());
  }

  /** The disks that it has, without those that are not used any more. */
  public ImmutableList<String> usedDisks() {
    return status().members().stream()
        .filter(member -> !(member.state() instanceof MemberState.Faulty))
        .map(ArrayStatus.MemberStatus::disk)
        .collect(toImmutableList());
  }

  /** Device UUIDs of the disks that hold all data. */
  ImmutableList<UUID> holders() {
    return status().members().stream()
        .filter(member -> member.state() instanceof MemberState.InSync)
        .map(ArrayStatus.MemberStatus::deviceUuid)
        .collect(toImmutableList());
  }

  /**
   * Another array has the name of this one in the cluster, in a sentence for people, or none has.
   *
   * @return whether that is new
   */
  boolean namesake(Optional<String> now) {
    return !namesake.getAndSet(now).equals(now);
  }

  Optional<String> namesake() {
    return namesake.get();
  }

  /** What was found worth saying when it was assembled, as far as it still is. */
  List<String> notices() {
    boolean isMended = wasDegraded && !status().degraded();
    return Stream.concat(
            notices.stream()
                .filter(notice -> !isMended || !notice.startsWith(ArrayDecision.LEFT_OUT)),
            mirror.array().notices().stream())
        .toList();
  }

  /** Returns the members that would not survive a restart. */
  public MemberRisks risks() {
    return risks;
  }

  public NodeRequest.Assemble request() {
    return request;
  }

  /** How the array is now. */
  public ArrayStatus status() {
    return mirror.array().status();
  }

  /** Changes its disks, and its number and size. */
  public Members members() {
    return mirror.array().members();
  }

  /** Copies and compares its disks. */
  public SyncThread sync() {
    return mirror.sync();
  }

  /** The engine. */
  public MirrorArray mirror() {
    return mirror.array();
  }

  /** The array as NBD clients of this node use it; closing it does nothing. */
  public MeteredDevice clients() {
    return clients;
  }

  /** The array as one that this node has together with others, if it is. */
  public Optional<ClusterArray> shared() {
    return mirror instanceof ClusterArray array ? Optional.of(array) : Optional.empty();
  }

  /** Makes a change; never on an array that was stopped. */
  public void change(Change change) throws IOException, InterruptedException {
    changes.lockInterruptibly();
    try {
      if (stopped) {
        throw ArrayException.failed(name() + " was stopped meanwhile");
      }
      change.apply();
    } finally {
      changes.unlock();
    }
  }

  /** Whether a disk of this name belongs to the array, in whatever state. */
  public boolean has(String disk) {
    return disks().contains(disk);
  }

  private ImmutableSet<String> disks() {
    return status().members().stream()
        .map(ArrayStatus.MemberStatus::disk)
        .collect(toImmutableSet());
  }

  /** How it comes back with the disks that it has now. */
  Reassembly reassembly() {
    ArrayStatus status = status();
    Set<String> disks = new LinkedHashSet<>(); // by the names they have now, if there are several
    status.members().forEach(member -> disks.add(member.disk()));
    request.disks().stream().filter(disk -> !firstDisks.contains(disk)).forEach(disks::add);
    return new Reassembly(
        NodeRequest.Assemble.of(name(), new ArrayList<>(disks)).withCoherent(request.coherent()),
        status.uuid(),
        status.members().stream()
            .filter(member -> member.state() instanceof MemberState.Spare)
            .map(ArrayStatus.MemberStatus::disk)
            .collect(toImmutableSet()));
  }

  /** Whether it is of no use any more, though it may not have stopped completely. */
  public boolean isOver() {
    return stopped || lost;
  }

  /** Call this before waiting for its clients' requests, which a disk may hold up. */
  void aboutToStop() {
    mirror.array().aboutToClose();
  }

  /** Stops the array and closes its disks, also if that fails in parts. */
  void stop() throws IOException {
    changes.lock();
    try {
      stopped = true;
      mirror.close();
    } finally {
      changes.unlock();
    }
  }
}
