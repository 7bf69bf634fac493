package io.mirrorctl.ha;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.LunRecord.Change;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.ModePageSettings;
import java.nio.file.Path;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class HeadsOverZooKeeperTest {
  private static final UUID ARRAY = new UUID(3, 4);
  private static final Change MODES = new Change(Cause.MODES, Optional.empty());
  private static final ModePageSettings DESCRIPTORS = new ModePageSettings(true, false);

  @Tag("slow")
  @Test
  void aHeadThatDiesDuringAChangeLeavesTheOldRecordAndOthersContinue(@TempDir Path directory)
      throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var a = new RealHead(server, 1);
        var b = new RealHead(server, 2)) {
      LunRecordAccessor atA = a.open(ARRAY);
      LunRecordAccessor atB = b.open(ARRAY);
      LunRecord old = atB.record();
      var inExclusive = new CountDownLatch(2); // The first check is only incidental.
      var over = new CountDownLatch(1);
      var change =
          new FutureTask<>(() ->
              atA.change(
                  MODES,
                  record -> {
                    inExclusive.countDown();
                    if (inExclusive.getCount() == 0) {
                      awaitUninterruptibly(over);
                    }
                    return record.with(DESCRIPTORS, DESCRIPTORS);
                  }));
      Thread.ofPlatform().daemon().start(change);
      inExclusive.await();
      assertThat(atB.tryEnter()).isNull();
      a.die();

      assertThat(atB.enter()).isEqualTo(old);
      atB.leave();
      over.countDown();
      assertThatThrownBy(change::get).hasCauseInstanceOf(ScsiStatusException.class);
      LunRecord next = atB.change(MODES, record -> record.with(DESCRIPTORS, DESCRIPTORS));
      assertThat(next.version()).isEqualTo(old.version() + 1);
    }
  }

  private static void awaitUninterruptibly(CountDownLatch latch) {
    com.google.common.util.concurrent.Uninterruptibles.awaitUninterruptibly(latch);
  }
}
