package io.mirrorctl.dlm.lock;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.dlm.lock.BinaryRecordReader.MalformedRecordException;
import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.tiers.Shard;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.TreeSet;
import java.util.function.BinaryOperator;
import java.util.stream.Collectors;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests that {@link LockGrantRules} behaves like {@link ReferenceDlm} in every history. */
@Tag("slow")
class GrantQueueHistoriesTest {
  private static final LockMode[] MODES = LockMode.values();
  private static final int STEPS = 25;

  /** Replays one seed: {@code -Dmirrorctl.lock.history=SEED}. */
  private static final Optional<Long> REPLAY_SEED =
      Optional.ofNullable(Long.getLong("mirrorctl.lock.history"));

  @Test
  void historiesMatchTheModel() {
    runSeeds(Seeds.of(40_000));
  }

  @Tag("nightly")
  @Test
  void millionsOfHistoriesMatchTheModel() {
    runSeeds(Shard.current().range(40_000, 5_000_000));
  }

  private static void runSeeds(LongStream seeds) {
    REPLAY_SEED
        .map(LongStream::of)
        .orElse(seeds)
        .forEach(seed -> new History(seed, (ours, _) -> ours).run());
  }

  @Test
  void aMissingRuleIsDetected() {
    // Waiting conversions are forgotten as soon as anything else happens.
    BinaryOperator<LockRecord> forgetful =
        (after, before) ->
            new LockRecord(
                after.generation(),
                after.value(),
                after.entries().stream()
                    .filter(entry ->
                        !(entry.state() instanceof LockRecord.State.Converting)
                            || !before.entries().contains(entry))
                    .toList());
    assertThat(LongStream.range(0, 100).anyMatch(seed -> differs(seed, forgetful))).isTrue();
  }

  private static boolean differs(long seed, BinaryOperator<LockRecord> bug) {
    try {
      new History(seed, bug).run();
      return false;
    } catch (AssertionError _) {
      return true;
    }
  }

  /** One random history. */
  private static final class History {
    private final long seed;
    private final SplittableRandom random;
    private final BinaryOperator<LockRecord> bug;
    private final int owners;
    private final long[] lastRequest;
    private final List<LockRecordOperation> lastOp = new ArrayList<>();
    private final ReferenceDlm model = new ReferenceDlm();
    private final StringBuilder trace = new StringBuilder();
    private LockRecord record = LockRecord.NEW;
    private long requests;

    History(long seed, BinaryOperator<LockRecord> bug) {
      this.seed = seed;
      this.bug = bug;
      random = new SplittableRandom(seed);
      owners = random.nextInt(2, 7);
      lastRequest = new long[owners];
      for (int i = 0; i < owners; i++) {
        lastOp.add(new LockRecordOperation.Cancel());
      }
    }

    private static LockOwner owner(int number) {
      return new LockOwner(number, 100 + number);
    }

    void run() {
      for (int i = 0; i < STEPS; i++) {
        LockRecord before = record;
        if (random.nextInt(20) == 0) {
          purge();
        } else {
          operate(random.nextInt(owners));
        }
        record = bug.apply(record, before);
        compare();
      }
    }

    private void purge() {
      Set<Integer> dead = new TreeSet<>();
      for (int i = 0; i < owners; i++) {
        if (random.nextInt(4) == 0) {
          dead.add(i);
        }
      }
      trace.append("\npurge ").append(dead);
      record = LockGrantRules.purge(record, owner -> dead.contains(owner.slot()), 7);
      model.purge(dead);
    }

    private void operate(int number) {
      boolean again = random.nextInt(12) == 0 && lastRequest[number] > 0;
      LockRecordOperation op = again ? lastOp.get(number) : choose(number);
      long request = again ? lastRequest[number] : ++requests;
      lastOp.set(number, op);
      lastRequest[number] = request;
      trace.append("\n%d #%d %s".formatted(number, request, op));
      if (again
          && op instanceof LockRecordOperation.Acquire
          && hasOtherRequestPending(number, request)) {
        return;
      }
      LockGrantRules.Result result = LockGrantRules.apply(record, owner(number), request, op, 7);
      String expected =
          switch (op) {
            case LockRecordOperation.Acquire(LockRequest ask) ->
                model.request(number, request, ask.mode(), ask.noQueue(), ask.value().orElse(null));
            case LockRecordOperation.Cancel _, LockRecordOperation.Withdraw _ ->
                model.cancel(number, request);
            case LockRecordOperation.Unlock(Optional<Bytes> value) ->
                model.unlock(number, value.orElse(null));
          };
      assertThat(result.outcome()).as("seed %d%s", seed, trace).hasToString(expected);
      record = result.record();
    }

    /** A refused request may be repeated only while no request is in progress. */
    private boolean hasOtherRequestPending(int number, long request) {
      ReferenceDlm.Lkb lkb = model.find(number);
      return lkb != null && lkb.requested != null && lkb.lastId != request;
    }

    private LockRecordOperation choose(int number) {
      ReferenceDlm.Lkb lkb = model.find(number);
      boolean queued = lkb != null && lkb.requested != null;
      if (queued || random.nextInt(15) == 0) {
        return random.nextInt(3) == 0
            ? new LockRecordOperation.Unlock(value())
            : new LockRecordOperation.Cancel();
      }
      if (lkb != null && random.nextInt(8) == 0) {
        return new LockRecordOperation.Unlock(value());
      }
      LockMode mode = MODES[random.nextInt(MODES.length)];
      return new LockRecordOperation.Acquire(
          new LockRequest(mode, value(), Bytes.EMPTY, random.nextInt(5) == 0));
    }

    private Optional<Bytes> value() {
      if (random.nextInt(3) == 0) {
        return Optional.empty();
      }
      byte[] content = new byte[ValueBlock.BYTES];
      content[random.nextInt(content.length)] = (byte) random.nextInt();
      return Optional.of(Bytes.of(content));
    }

    private void compare() {
      String ours = describe(record);
      String theirs = describe(model);
      if (!ours.equals(theirs)) {
        throw new AssertionError(
            "seed %d%s\nrecord %s\nmodel  %s".formatted(seed, trace, ours, theirs));
      }
      checkRoundTrip();
    }

    private void checkRoundTrip() {
      try {
        LockRecord read = LockRecordCodec.decode(LockRecordCodec.encode(record));
        if (!read.equals(record)) {
          throw new AssertionError("seed %d: %s is read as %s".formatted(seed, record, read));
        }
      } catch (MalformedRecordException e) {
        throw new AssertionError("seed %d%s\n%s".formatted(seed, trace, record), e);
      }
    }

    private static String describe(LockRecord record) {
      Set<String> granted = new HashSet<>();
      StringBuilder converting = new StringBuilder();
      StringBuilder waiting = new StringBuilder();
      for (Entry entry : record.entries()) {
        int slot = entry.owner().slot();
        switch (entry.state()) {
          case LockRecord.State.Granted(LockMode mode) ->
              granted.add(slot + " " + mode + " #" + entry.request());
          case LockRecord.State.Converting(LockMode held, LockMode wanted) ->
              converting.append(slot + " " + held + " " + wanted + " #" + entry.request() + ",");
          case LockRecord.State.Waiting(LockMode wanted) ->
              waiting.append(slot + " " + wanted + " #" + entry.request() + ",");
        }
      }
      return new TreeSet<>(granted) + "|" + converting + "|" + waiting + "|" + record.value();
    }

    private static String describe(ReferenceDlm model) {
      Set<String> granted =
          model.grantQueue.stream()
              .map(lkb -> lkb.owner + " " + lkb.granted + " #" + lkb.lastId)
              .collect(Collectors.toCollection(TreeSet::new));
      StringBuilder converting = new StringBuilder();
      for (ReferenceDlm.Lkb lkb : model.convertQueue) {
        converting.append(
            lkb.owner + " " + lkb.granted + " " + lkb.requested + " #" + lkb.lastId + ",");
      }
      StringBuilder waiting = new StringBuilder();
      for (ReferenceDlm.Lkb lkb : model.waitQueue) {
        waiting.append(lkb.owner + " " + lkb.requested + " #" + lkb.lastId + ",");
      }
      return granted
          + "|"
          + converting
          + "|"
          + waiting
          + "|"
          + new ValueBlock(model.value, model.valid);
    }
  }
}
