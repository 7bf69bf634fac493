package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ArrayRig.DISK_BYTES;
import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.rewrite;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumRig;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Tests that assembly reports checksums that were lost while the array was stopped. */
class LostChecksumsTest {
  /** Linux stores whole seconds, which clears the flags in {@code utime}. */
  private static final long LINUX_UTIME = 1_500_000_000L;

  @Test
  void aResizeByMdadmIsReported() throws IOException {
    List<SimDisk> disks = ChecksumRig.covered(2);
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.size(2L * ChecksumRig.SIZE / 512).utime(LINUX_UTIME));
    }
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(mirror.array().checksums().status()).isEmpty();
      assertThat(mirror.array().notices())
          .singleElement()
          .asString()
          .contains("checksums are off", "resized", "grow test --checksums on");
      mirror.array().checksums().turnOn(Checksums.Verify.CACHED);
    }
    try (LocalMirror mirror = assemble(reopen(disks))) {
      assertThat(mirror.array().checksums().status()).isPresent();
      assertThat(mirror.array().notices()).isEmpty();
    }
  }

  @Test
  void theRemovalOfTheBitmapIsReportedOnce() throws IOException {
    List<SimDisk> disks = ChecksumRig.covered(2);
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.without(SuperblockFeature.BITMAP_OFFSET).utime(LINUX_UTIME));
    }
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(mirror.array().notices())
          .singleElement()
          .asString()
          .contains("checksums are off", "grow test --bitmap internal");
    }
    try (LocalMirror mirror = assemble(reopen(disks))) {
      assertThat(mirror.array().notices()).isEmpty();
    }
  }

  @Test
  void aCrashDuringAResizeIsReported() throws IOException {
    List<SimDisk> disks = ChecksumRig.covered(2);
    List<SimDisk> crashed = ArrayRig.disks(2);
    try (LocalMirror mirror = assemble(disks)) {
      ArrayInternals.of(mirror.array())
          .checksums()
          .shrinkArray(() -> {
            for (int i = 0; i < disks.size(); i++) {
              crashed.get(i).corrupt(0, disks.get(i).peek(0, (int) DISK_BYTES));
            }
          });
    }
    try (LocalMirror mirror = assemble(crashed)) {
      assertThat(mirror.array().notices())
          .anyMatch(notice -> notice.contains("a resize was interrupted"));
    }
  }

  @Test
  void aFailedShrinkKeepsItsExceptionIfChecksumsCannotBeTurnedOnAgain() throws IOException {
    var failure = new IOException("the resize failed");
    try (LocalMirror mirror = assemble(ChecksumRig.covered(2))) {
      MirrorArray array = mirror.array();
      Throwable thrown =
          catchThrowable(() ->
              ArrayInternals.of(array)
                  .checksums()
                  .shrinkArray(() -> {
                    array.close();
                    throw failure;
                  }));

      assertThat(thrown).isSameAs(failure);
      assertThat(thrown.getSuppressed()).hasSize(1);
    }
  }

  @Test
  void disablingChecksumsIsNotReported() throws IOException {
    List<SimDisk> disks = ChecksumRig.covered(2);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().checksums().turnOff();
    }
    try (LocalMirror mirror = assemble(reopen(disks))) {
      assertThat(mirror.array().notices()).isEmpty();
    }
  }
}
