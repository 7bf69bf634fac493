package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * A disk that several nodes reach. What has been submitted takes effect by the disk's own time,
 * whatever becomes of the node that submitted it. But nothing takes effect any more from a node
 * that is out of the cluster: the storage fences it, as a disk server does.
 */
final class SharedDisk {
  private static final long LEAST = 50_000;

  /** Of so many answers one takes as many times as long, so that requests pass each other. */
  private static final int ODD = 12;

  /** A disk takes so many times as long before it gives up a sector. */
  private static final int TRIES = 10;

  /** However slow or weak a disk is, it takes no longer. */
  private static final long LONGEST = 6_000_000_000L;

  /** A node that is to fail a disk gives it up when it has answered nothing for so long. */
  private static final Duration LEAST_PATIENCE = Duration.ofMillis(500);

  /** A request that has no answer yet. */
  private static final class Awaited {
    private final long since;

    Awaited(long since) {
      this.since = since;
    }
  }

  /** What a request does on the disk. */
  interface Effect {
    void run(SimDisk disk) throws IOException;
  }

  private final String name;
  private final Simulation simulation;
  private final Runnable onFailure;
  private final Set<DiskPath> paths = new LinkedHashSet<>();
  private final List<PathSessions> sessions = new ArrayList<>();
  private final List<Runnable> hanging = new ArrayList<>();
  private final Set<Awaited> awaited = new LinkedHashSet<>();
  private final long patience;
  private Consumer<SectorRange> listener = _ -> {};
  private SimDisk storage;
  private boolean hangs;
  private long awakeSince = Long.MIN_VALUE;
  private boolean failed;
  private boolean everFailed;

  /** From this sector on it takes very long for some writes. */
  private long weakFrom = Long.MAX_VALUE;

  private long most = LEAST;
  private long slowness = 1;
  private int powerCuts;

  /**
   * @param timeout nodes give the disk up when it has answered nothing for so long
   * @param onFailure called when a request ends in an error
   */
  SharedDisk(String name, long bytes, Duration timeout, Simulation simulation, Runnable onFailure) {
    long least = Math.min(timeout.toNanos(), LEAST_PATIENCE.toNanos());
    this.patience = least - least / 100; // clocks are wrong by less
    this.name = name;
    this.simulation = simulation;
    this.onFailure = onFailure;
    this.storage = new SimDisk(name, bytes);
  }

  /**
   * After every request that writes, the listener is called with the sectors that may have changed.
   */
  void onChange(Consumer<SectorRange> next) {
    listener = next;
  }

  String name() {
    return name;
  }

  /** The disk itself, past all latency. */
  SimDisk storage() {
    return storage;
  }

  /** Those of each path that there ever was, if its server knows sessions. */
  List<PathSessions> sessions() {
    return sessions;
  }

  void opened(DiskPath path) {
    paths.add(path);
  }

  /** By which this node has it open, and has said what it expects there. */
  List<DiskPath> pathsOf(DiskPath.Life life) {
    return paths.stream().filter(path -> path.life().equals(life) && path.isExpecting()).toList();
  }

  void closed(DiskPath path) {
    paths.remove(path);
  }

  /**
   * Takes a request.
   *
   * @param since when its node began to wait for an answer
   * @param changes sectors that it may change
   * @param isFenced asked when it is about to take effect
   * @param way by which it comes to the disk
   * @param answer on the disk's side; null if all went well
   */
  void submit(
      long since,
      SectorRange changes,
      Effect effect,
      BooleanSupplier isFenced,
      Consumer<Runnable> way,
      Answer answer) {
    int power = powerCuts;
    var request = new Awaited(since);
    awaited.add(request);
    boolean stuck =
        changes.start() >= weakFrom && !changes.isEmpty() && simulation.random().nextInt(ODD) == 0;
    after(
        stuck ? simulation.between(1, LONGEST / most) : 1,
        () ->
            comes(
                way,
                () -> {
                  IOException failure = null;
                  if (power != powerCuts) {
                    failure = new DeviceException(IoFailure.GONE, name + " lost its power");
                  } else if (isFenced.getAsBoolean()) {
                    failure =
                        new DeviceException(IoFailure.CLOSED, name + " refuses a node that is out");
                  } else {
                    try {
                      effect.run(storage);
                    } catch (IOException e) {
                      failure = e;
                      missedRequest();
                    }
                    if (!changes.isEmpty()) {
                      listener.accept(changes);
                    }
                  }
                  IOException told = failure;
                  after(
                      isBadSector(told) ? TRIES : 1,
                      () -> {
                        failed |= isLate(request);
                        awaited.remove(request);
                        answer.with(told);
                      });
                }));
  }

  /** Hears how a request went. */
  interface Answer {
    void with(IOException failure);
  }

  private static boolean isBadSector(IOException failure) {
    return failure != null && DeviceException.kindOf(failure) == IoFailure.MEDIUM;
  }

  private void after(long times, Runnable task) {
    long odd = simulation.random().nextInt(ODD) == 0 ? ODD : 1;
    long nanos = simulation.between(LEAST, most) * odd * slowness * times;
    simulation.afterNanos(Math.min(nanos, LONGEST), task);
  }

  private void comes(Consumer<Runnable> way, Runnable task) {
    way.accept(() -> {
      if (hangs) {
        hanging.add(task);
      } else {
        task.run();
      }
    });
  }

  /** Somebody did not get from it what he asked for. */
  void missedRequest() {
    failed = true;
    everFailed = true;
    onFailure.run();
  }

  private boolean isLate(Awaited request) {
    return isLate(request.since);
  }

  /** Whether a node that has waited for an answer since then may have given up the disk instead. */
  boolean isLate(long since) {
    return simulation.nanos() - since >= patience;
  }

  /**
   * Whether a request has failed there, or had no answer for long: the disk's loss may be about to
   * be recorded on the others.
   */
  boolean hasFailed() {
    return failed || awaited.stream().anyMatch(this::isLate);
  }

  /** Whether a request ever has: a node that doubts a flush clears no bits any more. */
  boolean hasEverFailed() {
    return everFailed;
  }

  /** It is in sync again. */
  void recovered() {
    failed = false;
  }

  /** Answers nothing until {@link #heal}. */
  void hang() {
    hangs = true;
  }

  boolean isHanging() {
    return hangs;
  }

  /** Whether it has answered nothing at some moment of the last so many nanoseconds. */
  boolean hasHung(long nanos) {
    return hangs || awakeSince > simulation.nanos() - nanos;
  }

  /** It takes up to so long to get a request, and again to answer it. */
  void latency(int mostMicros) {
    most = 1000L * mostMicros;
  }

  void slow(int times) {
    slowness = times;
  }

  /** Takes very long for some writes from this sector on, until {@link #heal}. */
  void weaken(long sector) {
    weakFrom = sector;
  }

  void fail(SimFault fault) {
    storage.inject(fault);
  }

  /** All errors are over. */
  void heal() {
    if (hangs) {
      awakeSince = simulation.nanos();
    }
    hangs = false;
    slowness = 1;
    weakFrom = Long.MAX_VALUE;
    storage.heal();
    List<Runnable> waiting = List.copyOf(hanging);
    hanging.clear();
    waiting.forEach(Runnable::run);
  }

  /** What was not flushed may be gone, and what was under way is. */
  void powerCut() {
    powerCuts++;
    storage.powerCut(simulation.random());
    storage = storage.reopen();
  }
}
