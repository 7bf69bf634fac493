package io.mirrorctl.node.daemon;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOwner;
import io.mirrorctl.dlm.lock.LockTable;
import io.mirrorctl.dlm.lock.LockspaceView;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.Bytes;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import org.junit.jupiter.api.Test;

class ArrayLockReportTest {
  private static final Instant NOW = Instant.parse("2026-11-20T12:00:00Z");
  private static final LockOwner FIRST = new LockOwner(0, 11);
  private static final LockOwner SECOND = new LockOwner(1, 12);
  private static final LockOwner DEAD = new LockOwner(2, 13);
  private static final LockspaceView VIEW =
      new LockspaceView(
          7,
          List.of(
              new SlotState.Member(1, 11),
              new SlotState.Member(2, 12),
              new SlotState.NeedsTakeover(3, 13, 6),
              new SlotState.Free()));

  private static LockTable.Held held(LockOwner owner, LockMode mode, long secondsAgo) {
    return new LockTable.Held(owner, mode, NOW.minusSeconds(secondsAgo), Bytes.EMPTY);
  }

  private static LockTable.Waiting waiting(
      LockOwner owner,
      Optional<LockMode> held,
      LockMode wanted,
      long secondsAgo,
      LockOwner... behind) {
    return new LockTable.Waiting(owner, held, wanted, NOW.minusSeconds(secondsAgo), Set.of(behind));
  }

  private static List<ArrayLockReport.Entry> locks(LockTable.Resource... resources) {
    return ArrayLockReport.of(
            "m", "md-x", new LockTable(VIEW, List.of(resources)), node -> "n" + node, NOW)
        .locks();
  }

  @Test
  void holdersComeBeforeWaitersAndTheQueueIsNumbered() {
    List<ArrayLockReport.Entry> locks =
        locks(
            new LockTable.Resource(
                "token",
                ValueBlock.ZERO,
                List.of(held(SECOND, LockMode.NL, 3), held(FIRST, LockMode.EX, 8)),
                List.of(
                    waiting(SECOND, Optional.of(LockMode.NL), LockMode.EX, 3, FIRST),
                    waiting(DEAD, Optional.empty(), LockMode.EX, 2, SECOND, FIRST))));

    assertThat(locks)
        .containsExactly(
            new ArrayLockReport.Entry(
                "token",
                0,
                Optional.of("n1"),
                "granted",
                Optional.of("EX"),
                Optional.empty(),
                OptionalInt.empty(),
                true,
                OptionalLong.empty(),
                OptionalLong.of(8000),
                List.of()),
            new ArrayLockReport.Entry(
                "token",
                1,
                Optional.of("n2"),
                "converting",
                Optional.of("NL"),
                Optional.of("EX"),
                OptionalInt.of(1),
                true,
                OptionalLong.of(3000),
                OptionalLong.of(3000),
                List.of("n1")),
            new ArrayLockReport.Entry(
                "token",
                2,
                Optional.of("n3"),
                "waiting",
                Optional.empty(),
                Optional.of("EX"),
                OptionalInt.of(2),
                true,
                OptionalLong.of(2000),
                OptionalLong.empty(),
                List.of("n1", "n2")));
  }

  @Test
  void anOwnerThatIsNotInItsSlotAnyMoreHasNoName() {
    LockOwner earlier = new LockOwner(0, 5);

    ArrayLockReport.Entry lock =
        locks(
                new LockTable.Resource(
                    "resync",
                    new ValueBlock(ValueBlock.ZERO.content(), false),
                    List.of(held(earlier, LockMode.PW, 1)),
                    List.of()))
            .getFirst();

    assertThat(lock.node()).isEmpty();
    assertThat(lock.valueValid()).isFalse();
  }

  @Test
  void aClockThatIsAheadGivesNoNegativeTimes() {
    ArrayLockReport.Entry lock =
        locks(
                new LockTable.Resource(
                    "resync", ValueBlock.ZERO, List.of(held(FIRST, LockMode.PW, -30)), List.of()))
            .getFirst();

    assertThat(lock.heldAtLeastMillis()).hasValue(0);
  }

  @Test
  void resourcesAreInTheOrderOfTheirNames() {
    LockTable.Resource token =
        new LockTable.Resource(
            "token", ValueBlock.ZERO, List.of(held(FIRST, LockMode.NL, 1)), List.of());
    LockTable.Resource ack =
        new LockTable.Resource(
            "ack0000", ValueBlock.ZERO, List.of(held(FIRST, LockMode.CR, 1)), List.of());

    assertThat(locks(token, ack))
        .extracting(ArrayLockReport.Entry::resource)
        .containsExactly("ack0000", "token");
  }
}
