package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LogicalUnitProperties;
import io.mirrorctl.scsi.LunMasterCommandForwarder;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.TwoHeads;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.NoOpLunStore;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.Test;

class LeaseGuardedScsiCommandTest {
  private static final long VALIDITY = 7;
  private static final long MAX_WAIT = 9;

  /**
   * A fake master that records how long initiators rely on each command that it receives, and how
   * long the command may wait.
   */
  private static final class Master implements LunMasterCommandForwarder {
    private final List<Long> timeLimits = new ArrayList<>();

    private final List<ForwardedCommand> commands = new ArrayList<>();

    private boolean recordCommand(ForwardedCommand forwarded) {
      commands.add(forwarded);
      return timeLimits.add(forwarded.remainingValidityNanos())
          && timeLimits.add(forwarded.maxWaitNanos());
    }

    @Override
    public boolean start(Batch batch, ForwardedCommand forwarded) {
      return recordCommand(forwarded);
    }

    @Override
    public ScsiResult execute(ForwardedCommand forwarded) {
      assertThat(recordCommand(forwarded)).isTrue();
      return ScsiResult.GOOD;
    }

    @Override
    public void onEnded(NexusSession session) {}
  }

  private static final class Initiator implements ScsiCommand.Caller {
    private final List<@Nullable ScsiResult> results = new ArrayList<>();

    @Override
    public boolean mayBegin() {
      return true;
    }

    @Override
    public long remainingValidityNanos() {
      return VALIDITY;
    }

    @Override
    public long maxWaitNanos() {
      return MAX_WAIT;
    }

    @Override
    public void onEnded(@Nullable ScsiResult result) {
      results.add(result);
    }
  }

  private static Nexus connectViaProxy(Master master) throws IOException {
    var heads =
        new TwoHeads(AccessState.NON_OPTIMIZED, 2) {
          @Override
          public LunMasterCommandForwarder masterForwarder() {
            return master;
          }
        };
    var properties =
        new LogicalUnitProperties(new UUID(1, 2), "data", 512, 4096, false, false, false);
    LunRecordAccessor state = LunRecordAccessor.open(new NoOpLunStore(), 1, Env.system());
    var target = new ScsiTarget("iqn.2026-01.test:disks", 2);
    var disk = new SimDisk("data", 1 << 20);
    target.map(0, new LogicalUnit(disk, properties, state, heads, Env.system()));
    return target.connect(new InitiatorPort("iqn.2026-01.test:host", 1), 2);
  }

  private static ScsiCommand take(Nexus session, String cdb) {
    byte[] bytes = HexFormat.of().parseHex(cdb);
    return new LeaseGuardedScsiCommand(session.accept(0, bytes), () -> true, () -> {});
  }

  @Test
  void theMasterLearnsHowLongTheInitiatorReliesOnAWrite() throws IOException {
    var master = new Master();
    Nexus session = connectViaProxy(master);
    // The first command of a new session
    ScsiResult _ = take(session, "000000000000").execute(null, new Initiator());
    ByteBuffer data = ByteBuffer.allocate(512);
    String write = "2a000000000500000100";

    assertThat(take(session, write).start(Batch.withoutFiles(), data, new Initiator())).isTrue();
    ScsiResult _ = take(session, write).execute(data, new Initiator());

    assertThat(master.timeLimits).containsExactly(VALIDITY, MAX_WAIT, VALIDITY, MAX_WAIT);
  }

  @Test
  void aResponseFromTheMasterRequiresTheLocalLease() throws IOException {
    var master = new Master();
    Nexus session = connectViaProxy(master);
    // The first command of a new session
    ScsiResult _ = take(session, "000000000000").execute(null, new Initiator());
    var hasLease = new AtomicBoolean(true);
    var sessionEnded = new AtomicBoolean();
    var initiator = new Initiator();
    ScsiCommand write = session.accept(0, HexFormat.of().parseHex("2a000000000500000100"));
    var command = new LeaseGuardedScsiCommand(write, hasLease::get, () -> sessionEnded.set(true));
    assertThat(command.start(Batch.withoutFiles(), ByteBuffer.allocate(512), initiator)).isTrue();

    hasLease.set(false);
    master.commands.getLast().onEnded(ScsiResult.GOOD);

    assertThat(initiator.results).as("the answer").containsExactly(ScsiResult.UNANSWERED);
    assertThat(sessionEnded).isTrue();
  }
}
