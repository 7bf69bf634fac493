package io.mirrorctl.cli.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;

import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Cause;
import io.mirrorctl.nbd.failover.FailoverRecord.Holder;
import io.mirrorctl.nbd.failover.FailoverRecord.Move;
import io.mirrorctl.nbd.failover.FailoverRecord.Reason;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.node.answer.CommandException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;

/** Follows the move with the ID 7 from h1 to h2, which was requested in term 1. */
class MoveCommandTest {
  private static final Optional<Move> PENDING =
      Optional.of(new Move(7, "h2", false, new Reason(Cause.REQUEST, ""), true));

  @Test
  void theCommandWaitsUntilTheServicesRunOnTheDestination() throws CommandException {
    assertThat(hasArrived(record(1, "h1", true, PENDING), false)).isFalse();
    assertThat(hasArrived(record(1, "h1", true, PENDING), true)).isFalse();
    assertThat(hasArrived(record(2, "h2", false, Optional.empty()), false)).isFalse();
    assertThat(hasArrived(record(2, "h2", true, Optional.empty()), false)).isTrue();
  }

  @Test
  void everyOtherEndIsAFailure() {
    assertFails(record(1, "h1", true, Optional.empty()), false);
    assertFails(record(2, "h3", true, Optional.empty()), false);
    assertFails(record(2, "h2", false, Optional.empty()), true);
  }

  private static void assertFails(FailoverRecord record, boolean holderSilent) {
    assertThatExceptionOfType(CommandException.class)
        .isThrownBy(() -> hasArrived(record, holderSilent));
  }

  private static boolean hasArrived(FailoverRecord record, boolean holderSilent)
      throws CommandException {
    return MoveCommand.hasArrived(1, 7, "h2", new FailoverView(record, holderSilent));
  }

  private static FailoverRecord record(
      long term, String holder, boolean running, Optional<Move> move) {
    return new FailoverRecord(
        "vol",
        Map.of(),
        term,
        0,
        Optional.of(new Holder(new UUID(1, term), holder, 15_000, running, true)),
        Optional.empty(),
        List.of(),
        false,
        move,
        Optional.empty(),
        Optional.empty());
  }
}
