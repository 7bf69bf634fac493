package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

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
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.NoOpLunStore;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ServedTargetTest {
  private static final String NAME = "iqn.2026-01.test:disks";

  /**
   * Otherwise, the target could never be deleted, and its node would wait forever when it stops.
   */
  @Test
  void aSessionIsRemovedHoweverItEnded(@TempDir Path directory) throws IOException {
    var heads =
        new TwoHeads(AccessState.NON_OPTIMIZED) {
          @Override
          public LunMasterCommandForwarder masterForwarder() {
            throw new OutOfMemoryError("planted");
          }
        };
    var properties =
        new LogicalUnitProperties(new UUID(1, 2), "data", 512, 4096, false, false, false);
    LunRecordAccessor state = LunRecordAccessor.open(new NoOpLunStore(), 1, Env.system());
    var scsi = new ScsiTarget(NAME);
    var disk = new SimDisk("data", 1 << 20);
    scsi.map(0, new LogicalUnit(disk, properties, state, heads, Env.system()));
    var everybody =
        new TargetRecord.Initiator(TargetChangeRequest.ANY, Optional.empty(), Optional.empty());
    var record = new TargetRecord(NAME, Optional.empty(), List.of(), List.of(everybody));
    var journal = new SessionJournal(NAME, new FileTargetStore(directory).sessions(), Env.system());
    var target = new ServedTarget(record, scsi, null, journal, Env.system());
    var host = new InitiatorPort("iqn.2026-01.test:host", 1);
    Nexus session = target.connect(host, 1, () -> {}).orElseThrow();
    ScsiCommand _ = session.accept(0, new byte[6]);
    assertThat(target.tryDisableLogins()).isFalse();

    assertThat(session.onNexusLoss()).isCompletedExceptionally();
    assertThat(target.tryDisableLogins()).isTrue();
    journal.onLogout(host.name()); // Waits until the journal no longer uses the directory.
  }
}
