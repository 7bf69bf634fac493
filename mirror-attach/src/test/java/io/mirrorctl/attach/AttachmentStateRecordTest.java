package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.DirectoryNotEmptyException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class AttachmentStateRecordTest {
  private long seconds;

  private void detachDuringOutage(long outageSeconds) throws Exception {
    Env real = Env.system();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return TimeUnit.SECONDS.toNanos(seconds);
          }
        };
    AttachmentStateRecord.awaitNode(
        "vol",
        () -> {
          seconds += 6;
          return seconds < outageSeconds
              ? Optional.of(
                  new AttachmentStatus(
                      "vol",
                      AttachmentStatus.State.WAITING_FOR_NODE,
                      Instant.EPOCH,
                      "n1 has no array vol"))
              : Optional.empty();
        },
        new Env(ticker, real.wallClock(), real.random(), real.io(), real.timer()));
  }

  @Test
  void aFailoverIsWaitedFor() throws Exception {
    detachDuringOutage(12);

    assertThat(seconds).isEqualTo(12);
  }

  @Test
  void withoutANodeDetachSuggestsRecoveryBeforeForce() {
    assertThatThrownBy(() -> detachDuringOutage(3600))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.PROTECTED))
        .message()
        .containsSubsequence("n1 has no array vol", "mirrorctl assemble vol DISK", "--force");
  }

  @Test
  void anInterruptedCleanupLeavesNoRecordWithoutItsConfiguration(@TempDir Path directory)
      throws IOException {
    var record =
        new AttachmentStateRecord(
            directory.toString(), // An absolute name replaces the runtime directory.
            AttachmentStateRecord.NO_PROCESS,
            Optional.empty(),
            BlockDeviceBackend.FUSE,
            false,
            Optional.empty(),
            "",
            "n1",
            "",
            AttachmentStatus.State.SERVING,
            Instant.EPOCH);
    record.save();
    Files.createDirectories(directory.resolve(AttachmentStateRecord.CONFIG_FILE).resolve("entry"));

    assertThatThrownBy(record::deleteFiles).isInstanceOf(DirectoryNotEmptyException.class);

    assertThat(AttachmentStateRecord.exists(record.name())).isFalse();
  }

  @Test
  void aRecordWithoutABindingClaimsNoDevice(@TempDir Path directory) throws IOException {
    Files.writeString(
        directory.resolve("state"),
        "process=%s\nvia=FUSE\ndevice=/dev/absent\nnode=n1\ntrouble=\n"
            .formatted(AttachmentStateRecord.processIdentity(ProcessHandle.current().pid())));

    AttachmentStateRecord record = AttachmentStateRecord.find(directory.toString()).orElseThrow();

    assertThat(record.device()).isEmpty();
    assertThat(record.stateText()).startsWith("fails: ").contains("release 0.5 or older");
  }
}
