package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.History.Detail;
import io.mirrorctl.dlm.store.Bytes;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * A simulated lock user on one node. It issues random requests, and records each request and its
 * result.
 */
final class LockWorker implements LockspaceListener {
  private static final LockMode[] MODES = LockMode.values();
  private static final Duration TIMEOUT = Duration.ofSeconds(2);

  /** The node incarnation on which a worker runs. */
  interface Host {
    /** Returns the name of the incarnation. */
    String name();

    /** Returns a number that is unique to the incarnation. */
    long number();

    Loop loop();

    CompletableFuture<JoinOutcome> join(LockspaceListener listener);

    /** Reports that the lockspace has been joined, so that it must be notified when nodes die. */
    void entered(Lockspace lockspace);

    /** Reports that the lockspace has been left. */
    void left();
  }

  private final Host host;
  private final Consumer<Detail> history;
  private final SplittableRandom random;
  private final Map<String, Lock> locks = new LinkedHashMap<>();
  private final Set<String> busy = new HashSet<>();

  /** The number of back-to-back acquisitions that remain, by resource. */
  private final Map<String, Integer> bursts = new HashMap<>();

  private Lockspace lockspace;
  private boolean joining;
  private boolean working = true;
  private boolean terminationRecorded;
  private boolean leaving;
  private boolean ended;
  private boolean serving;
  private int unserved;
  private long written;

  LockWorker(Host host, Consumer<Detail> history, SplittableRandom random) {
    this.host = host;
    this.history = history;
    this.random = random;
  }

  void join() {
    joining = true;
    host.loop()
        .execute(() -> {
          var _ = host.join(this).thenAccept(this::joined);
        });
  }

  private void joined(JoinOutcome outcome) {
    joining = false;
    if (!(outcome instanceof JoinOutcome.Joined(Lockspace ours))) {
      ended = true;
      return;
    }
    lockspace = ours;
    host.entered(ours);
    ours.keepLocks();
    List<SlotState> slots = ours.view().slots();
    for (int slot = 0; slot < slots.size(); slot++) {
      if (slots.get(slot) instanceof SlotState.NeedsTakeover(int _, long _, long generation)) {
        takeOver(slot, generation);
      }
    }
    for (String resource : LockSimulation.RESOURCES) {
      open(resource);
    }
    work();
  }

  private void open(String resource) {
    Lock lock =
        random.nextBoolean()
            ? lockspace.lock(resource, _ -> blocking(resource))
            : lockspace.lock(resource);
    locks.put(resource, lock);
  }

  private void blocking(String resource) {
    history.accept(new Detail.Blocking(resource));
    if (random.nextBoolean()) {
      later(Duration.ofMillis(20), () -> release(resource));
    }
  }

  private void later(Duration maxDelay, Runnable task) {
    long millis = random.nextLong(maxDelay.toMillis() + 1);
    host.loop()
        .after(
            Duration.ofMillis(millis),
            () -> {
              if (!ended) {
                task.run();
              }
            });
  }

  private void work() {
    if (!working) {
      releaseAll();
      return;
    }
    act();
    later(Duration.ofMillis(600), this::work);
  }

  private void act() {
    List<String> idle = locks.keySet().stream().filter(name -> !busy.contains(name)).toList();
    int what = random.nextInt(100);
    if (what < 10 && !busy.isEmpty()) {
      locks.get(pick(List.copyOf(busy).stream().sorted().toList())).cancel();
    } else if (what < 11) {
      leave();
    } else if (idle.isEmpty()) {
      return;
    } else if (what < 15) {
      unlock(pick(idle));
    } else if (what < 30) {
      acquireSeveral(idle);
    } else if (what < 50) {
      String resource = pick(idle);
      bursts.put(resource, random.nextInt(5, 30));
      continueBurst(resource);
    } else {
      submit(List.of(new PlannedRequest(pick(idle), MODES[random.nextInt(MODES.length)], false)));
    }
  }

  private String pick(List<String> names) {
    return names.get(random.nextInt(names.size()));
  }

  /** Acquires or releases the lock while its burst lasts. */
  private boolean continueBurst(String resource) {
    int left = bursts.getOrDefault(resource, 0);
    if (left == 0 || !working || busy.contains(resource)) {
      bursts.remove(resource);
      return false;
    }
    bursts.put(resource, left - 1);
    boolean holds = locks.get(resource).granted().filter(LockMode.EX::equals).isPresent();
    submit(List.of(new PlannedRequest(resource, holds ? LockMode.NL : LockMode.EX, false)));
    return true;
  }

  /**
   * Acquires several locks in resource order, as is required for all locks that are held together.
   */
  private void acquireSeveral(List<String> idle) {
    List<PlannedRequest> plan = new ArrayList<>();
    for (String name : idle) {
      plan.add(new PlannedRequest(name, MODES[random.nextInt(MODES.length)], false));
      if (random.nextBoolean()) {
        plan.add(new PlannedRequest(name, MODES[random.nextInt(MODES.length)], false));
      }
    }
    submit(plan);
  }

  private record PlannedRequest(String resource, LockMode mode, boolean mandatory) {}

  private void submit(List<PlannedRequest> plan) {
    Map<String, Set<LockMode>> modes = new LinkedHashMap<>();
    Map<String, Long> values = new LinkedHashMap<>();
    Map<String, Optional<LockMode>> held = new LinkedHashMap<>();
    List<Step> steps = new ArrayList<>();
    List<Long> stepValues = new ArrayList<>();
    for (PlannedRequest planned : plan) {
      Lock lock = locks.get(planned.resource());
      Optional<LockMode> before = held.getOrDefault(planned.resource(), lock.granted());
      held.put(planned.resource(), Optional.of(planned.mode()));
      modes
          .computeIfAbsent(planned.resource(), _ -> EnumSet.noneOf(LockMode.class))
          .add(planned.mode());
      LockRequest request = LockRequest.to(planned.mode());
      long value = 0;
      if (before.filter(mode -> LockGrantRules.writesValueBlock(mode, planned.mode())).isPresent()
          && !values.containsKey(planned.resource())
          && !planned.resource().equals(LockSimulation.WITHOUT_VALUE)
          && random.nextInt(4) > (bursts.containsKey(planned.resource()) ? 2 : 0)) {
        value = host.number() * 1_000_000L + ++written;
        values.put(planned.resource(), value);
        request = request.writing(block(value));
      }
      if (!planned.mandatory() && random.nextInt(6) == 0) {
        request = request.orBusy();
      }
      stepValues.add(value);
      steps.add(new Step(lock, request));
    }
    modes.forEach((resource, set) -> {
      busy.add(resource);
      history.accept(new Detail.Requested(resource, set, values.getOrDefault(resource, 0L)));
    });
    CompletableFuture<RunOutcome> run =
        steps.size() > 1 ? lockspace.run(steps) : convert(steps.getFirst());
    var _ = run.thenAccept(outcome -> onOutcome(plan, stepValues, modes.keySet(), outcome));
    if (plan.stream().noneMatch(PlannedRequest::mandatory)) {
      Lock any = steps.getFirst().lock();
      host.loop()
          .after(
              TIMEOUT,
              () -> {
                if (!run.isDone()) {
                  any.cancel();
                }
              });
    }
  }

  /** Converts a lock in the way that most programs do. */
  private static CompletableFuture<RunOutcome> convert(Step step) {
    return step.lock()
        .convert(step.request())
        .thenApply(outcome ->
            new RunOutcome(
                outcome instanceof LockOutcome.Granted(Grant grant) ? List.of(grant) : List.of(),
                outcome));
  }

  private void onOutcome(
      List<PlannedRequest> plan, List<Long> values, Set<String> resources, RunOutcome outcome) {
    if (outcome.last() instanceof LockOutcome.Halted
        || outcome.last() instanceof LockOutcome.Left) {
      ended = true;
      recordTermination();
      return;
    }
    for (int i = 0; i < outcome.grants().size(); i++) {
      Grant grant = outcome.grants().get(i);
      history.accept(
          new Detail.Granted(
              plan.get(i).resource(),
              grant.mode(),
              number(grant.value().content()),
              grant.value().valid(),
              grant.generation(),
              grant.version(),
              values.get(i) != 0));
    }
    for (String resource : resources) {
      history.accept(new Detail.Settled(resource));
      busy.remove(resource);
    }
    if (serving) {
      if (outcome.complete()) {
        plan.forEach(planned -> served(planned.resource(), planned.mode()));
      }
    } else if (working) {
      boolean bursts = resources.size() == 1 && this.bursts.containsKey(plan.getFirst().resource());
      later(
          Duration.ofMillis(bursts ? 10 : 800),
          () -> {
            if (!bursts || !continueBurst(plan.getFirst().resource())) {
              resources.forEach(this::release);
            }
          });
    } else {
      releaseAll();
    }
  }

  private void release(String resource) {
    Lock lock = locks.get(resource);
    if (!serving
        && !busy.contains(resource)
        && lock.granted().filter(mode -> mode != LockMode.NL).isPresent()) {
      submit(List.of(new PlannedRequest(resource, LockMode.NL, true)));
    }
  }

  private void unlock(String resource) {
    busy.add(resource);
    history.accept(new Detail.Requested(resource, EnumSet.of(LockMode.NL), 0));
    var _ =
        locks
            .get(resource)
            .unlock()
            .thenAccept(outcome -> {
              if (outcome instanceof LockOutcome.Released) {
                history.accept(new Detail.Released(resource));
                busy.remove(resource);
                open(resource);
                if (!working) {
                  releaseAll();
                }
              } else {
                ended = true;
                recordTermination();
              }
            });
  }

  private void leave() {
    // The worker may release its locks before it dies while leaving.
    locks.keySet().stream()
        .filter(resource -> !busy.contains(resource))
        .forEach(
            resource -> history.accept(new Detail.Requested(resource, EnumSet.of(LockMode.NL), 0)));
    leaving = true;
    ended = true;
    recordTermination();
    var _ =
        lockspace
            .leave(
                random.nextBoolean() ? Lockspace.Leaving.CLEAN : Lockspace.Leaving.NEEDS_TAKEOVER)
            .thenAccept(_ -> host.left());
  }

  private static Bytes block(long value) {
    ByteBuffer block = ByteBuffer.allocate(ValueBlock.BYTES);
    while (block.hasRemaining()) {
      block.putLong(value);
    }
    return Bytes.of(block.flip());
  }

  /** Returns the number with which the block is filled, or -1 if the block mixes two writes. */
  private static long number(Bytes block) {
    ByteBuffer in = block.buffer();
    long first = in.getLong();
    while (in.hasRemaining()) {
      if (in.getLong() != first) {
        return -1;
      }
    }
    return first;
  }

  /** Records that the locks of this node are no longer valid. */
  void recordTermination() {
    if (!terminationRecorded) {
      terminationRecorded = true;
      history.accept(new Detail.Terminated());
    }
  }

  void stopWorking() {
    working = false;
    host.loop()
        .execute(() -> {
          if (!ended && lockspace != null) {
            List.copyOf(busy).forEach(name -> locks.get(name).cancel());
            releaseAll();
          }
        });
  }

  private void releaseAll() {
    if (!serving && !ended) {
      locks.keySet().forEach(this::release);
    }
  }

  boolean isIdle() {
    return ended
        || (!joining
            && busy.isEmpty()
            && locks.values().stream()
                .allMatch(lock -> lock.granted().orElse(LockMode.NL) == LockMode.NL));
  }

  void acquireEachLockOnce() {
    serving = true;
    unserved = locks.size();
    host.loop()
        .execute(() -> {
          if (!ended) {
            locks
                .keySet()
                .forEach(name -> submit(List.of(new PlannedRequest(name, LockMode.EX, true))));
          }
        });
  }

  private void served(String resource, LockMode mode) {
    if (mode == LockMode.EX) {
      later(
          Duration.ofMillis(100),
          () -> submit(List.of(new PlannedRequest(resource, LockMode.NL, true))));
    } else {
      unserved--;
    }
  }

  boolean isServed() {
    return ended || (serving && unserved == 0 && busy.isEmpty());
  }

  @Override
  public String toString() {
    return "%s joining %s busy %s unserved %d".formatted(host.name(), joining, busy, unserved);
  }

  boolean isServing() {
    return serving;
  }

  /** Returns whether this worker has stopped without leaving voluntarily. */
  boolean isHalted() {
    return ended && !leaving;
  }

  /**
   * Takes over a slot. Every node attempts this at its own time, as for the bitmap of a dead node.
   */
  private void takeOver(int slot, long generation) {
    later(
        Duration.ofSeconds(1),
        () -> {
          var _ = lockspace.takenOver(slot, generation, Set.of());
        });
  }

  private void callback(String text, long generation) {
    history.accept(new Detail.Callback(text, generation));
  }

  @Override
  public void prep(long generation) {
    callback("prep", generation);
  }

  @Override
  public void slot(int slot, int node, long generation) {
    callback("slot " + slot + " of node " + node, generation);
    takeOver(slot, generation);
  }

  @Override
  public void done(long generation) {
    callback("done", generation);
  }

  @Override
  public void joined(int slot, int node, long generation) {
    callback("joined " + node + " in slot " + slot, generation);
  }

  @Override
  public void left(int slot, int node, boolean needsTakeover, long generation) {
    callback("left " + node + " in slot " + slot + " " + needsTakeover, generation);
    if (needsTakeover) {
      takeOver(slot, generation);
    }
  }

  @Override
  public void freed(int slot, long generation) {
    callback("freed " + slot, generation);
  }

  @Override
  public void halted(String reason) {
    ended = true;
    recordTermination();
  }
}
