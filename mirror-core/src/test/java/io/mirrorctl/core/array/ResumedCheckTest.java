package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.array.ChecksumBench.once;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Verifies that the position of a check survives a restart, and that resuming never hides a
 * difference.
 */
@ExtendWith(SuppressLogging.class)
class ResumedCheckTest {
  private static final long FIRST_BATCH_SECTORS = 8192;

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void anInterruptedCheckContinues(boolean differs) throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    long data = ArrayRig.dataStart(disks.getFirst());
    disks.get(0).corrupt(data, content(1));
    disks.get(1).corrupt(data, content(differs ? 2 : 1));
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      var _ =
          once(
              disks.getFirst()::setHook,
              operation -> operation.offset() == data,
              mirror.sync()::cancelScrub);
      assertThat(mirror.sync().scrubFrom(0, new Correction.Off()).join().complete()).isFalse();
    }
    try (LocalMirror mirror = ArrayRig.assemble(ArrayRig.reopen(disks))) {
      long position = mirror.array().scrubbing().resumePosition();
      assertThat(position).isEqualTo(differs ? 0 : FIRST_BATCH_SECTORS);
      assertThat(mirror.sync().scrubFrom(position, new Correction.Off()).join().mismatchSectors())
          .isEqualTo(differs ? 1 : 0);
      assertThat(mirror.array().scrubbing().resumePosition()).isZero();
    }
  }
}
