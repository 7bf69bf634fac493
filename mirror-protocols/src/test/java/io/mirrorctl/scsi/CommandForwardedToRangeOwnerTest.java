package io.mirrorctl.scsi;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.state.NexusSession;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.Test;

/**
 * Tests that a head forwards small commands to the other head instead of waiting for range locks.
 */
class CommandForwardedToRangeOwnerTest {
  private static final String READ = "28 00 00000004 00 0002 00";

  private final MemoryDisk disk = new MemoryDisk(1 << 20);
  private final List<LunMasterCommandForwarder.ForwardedCommand> sent = new ArrayList<>();
  private final List<Optional<ScsiResult>> ends = new ArrayList<>();
  private final Batch batch = Batch.withoutFiles();
  private boolean elsewhere = true;

  private final LunMasterCommandForwarder neighbour =
      new LunMasterCommandForwarder() {
        @Override
        public boolean start(Batch batch, ForwardedCommand forwarded) {
          return sent.add(forwarded);
        }

        @Override
        public @Nullable ScsiResult execute(ForwardedCommand forwarded) {
          throw new AssertionError("who waits does it itself");
        }

        @Override
        public void onEnded(NexusSession session) {}
      };

  /** A disk whose range locks another node holds until this node is told to acquire them. */
  private final class Shared extends ForwardingDevice implements SharedRanges {
    private Shared() {
      super(disk);
    }

    @Override
    public SharedRanges ranges() {
      return this;
    }

    @Override
    public boolean areElsewhere(long offset, long length) {
      assertThat(offset).isEqualTo(2048);
      assertThat(length).isEqualTo(1024);
      return elsewhere;
    }

    @Override
    public Visit visit(long offset, long length, boolean writes) {
      return elsewhere ? Visit.REFUSED : Visit.SERVED;
    }

    @Override
    public void takeNext(long offset, long length) {
      elsewhere = false;
    }
  }

  private final ScsiTarget target =
      Initiator.targetOf(
          new Shared(),
          new TwoHeads(AccessState.OPTIMIZED) {
            @Override
            public LunMasterCommandForwarder peerForwarder() {
              return neighbour;
            }
          },
          Env.system());
  private final Initiator initiator = new Initiator(target, 1);

  private final ScsiCommand.Caller caller =
      new ScsiCommand.Caller() {
        @Override
        public boolean mayBegin() {
          return true;
        }

        @Override
        public long remainingValidityNanos() {
          return Long.MAX_VALUE;
        }

        @Override
        public long maxWaitNanos() {
          return Long.MAX_VALUE;
        }

        @Override
        public void onEnded(@Nullable ScsiResult result) {
          ends.add(Optional.ofNullable(result));
        }
      };

  private LunMasterCommandForwarder.ForwardedCommand visit(ScsiCommand command) {
    assertThat(command.start(batch, null, caller)).isTrue();
    LunMasterCommandForwarder.ForwardedCommand forwarded = sent.removeLast();
    assertThat(forwarded.targetsRangeOwner()).isTrue();
    return forwarded;
  }

  @Test
  void theOtherHeadsResultIsReturned() {
    visit(initiator.take(READ)).onEnded(new ScsiResult(ScsiStatus.GOOD, null, null, false));

    assertThat(ends).containsExactly(Optional.of(ScsiResult.GOOD));
    assertThat(disk.takeCalls()).isEmpty();
  }

  @Test
  void thisHeadExecutesACommandThatTheOtherHeadCannot() {
    ScsiCommand refused = initiator.take(READ);
    visit(refused).onEnded(null);
    ScsiCommand lost = initiator.take(READ);
    visit(lost).onFailed(new DeviceException(IoFailure.BUSY, "the interlink is down"));

    assertThat(ends).containsExactly(Optional.empty(), Optional.empty());
    for (ScsiCommand command : List.of(refused, lost)) {
      ScsiResult result = command.execute(null, caller);
      assertThat(Initiator.bytes(result)).hasSize(1024);
    }
    assertThat(sent).isEmpty();
  }

  @Test
  void aCommandThatMustAcquireItsRangeIsNotForwarded() {
    visit(initiator.take(READ)).acquireRangeNextTime();

    assertThat(initiator.take(READ).start(batch, null, caller)).isFalse();
    assertThat(sent).isEmpty();
  }

  @Test
  void aCommandFromTheOtherHeadIsNotForwardedAgain() {
    ForwardedInitiatorSession guest =
        target.acceptForwardedSession(((InitiatorTargetNexus) initiator.nexus()).session(), false);
    ScsiCommand command = guest.accept(Initiator.properties(512).identity(), cdb(), 0);

    assertThat(command.admitAsRangeOwner()).isEqualTo(SharedRanges.Visit.REFUSED);
    assertThat(command.start(batch, null, caller)).isFalse();
    elsewhere = false;
    assertThat(command.admitAsRangeOwner()).isEqualTo(SharedRanges.Visit.SERVED);
    assertThat(sent).isEmpty();
  }

  private static byte[] cdb() {
    return ByteBuffer.allocate(10).put((byte) 0x28).putInt(2, 4).putShort(7, (short) 2).array();
  }
}
