package io.mirrorctl.core;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.NewArray;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests which disks a new array accepts. */
class LocalMirrorTest {
  @TempDir private Path directory;

  private Path empty(String name) throws IOException {
    Path file = directory.resolve(name);
    try (var disk = new RandomAccessFile(file.toFile(), "rw")) {
      disk.setLength(8 << 20);
    }
    return file;
  }

  @Tag("slow")
  @Test
  void aDiskWithDataIsAcceptedOnlyByForce() throws Exception {
    String used = empty("used").toString();
    String other = empty("other").toString();
    LocalMirror.create(NewArray.of("old", used, empty("b").toString()).withAssumeClean()).close();
    byte[] before = Files.readAllBytes(Path.of(used));
    NewArray wanted = NewArray.of("vol", other, used);

    assertThatThrownBy(() -> LocalMirror.create(wanted))
        .isInstanceOfSatisfying(
            ArrayException.class,
            e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED))
        .hasMessageContainingAll(used, "holds", "NewArray.withForce() overwrites it");
    assertThat(Files.readAllBytes(Path.of(used))).isEqualTo(before);
    assertThat(Files.readAllBytes(Path.of(other))).containsOnly(0);

    try (LocalMirror mirror = LocalMirror.create(wanted.withForce())) {
      assertThat(mirror.array().status().members()).hasSize(2);
      assertThatThrownBy(() -> LocalMirror.create(wanted.withForce()))
          .hasMessageContainingAll(other, "in use");
    }
  }

  @Test
  void aNewArrayHasChecksumsUnlessTheyAreDeclined() throws IOException {
    NewArray usual = NewArray.of("vol", directory + "/a", directory + "/b").withSizeBytes(1 << 20);
    try (LocalMirror with = LocalMirror.open(usual);
        LocalMirror without =
            LocalMirror.create(NewArray.of("other", empty("c").toString()).withoutChecksums())) {
      assertThat(with.sizeBytes()).isEqualTo(1 << 20);
      assertThat(with.array().checksums().isEnabled()).isTrue();
      assertThat(without.array().checksums().isEnabled()).isFalse();
    }
  }

  @Test
  void aFormerArrayIsKeptWholeByForceAndRemovedByErasure() throws IOException {
    NewArray wanted = NewArray.of("vol", empty("a").toString(), empty("b").toString());
    long last;
    try (LocalMirror old = LocalMirror.create(wanted.withoutChecksums().withAssumeClean())) {
      last = old.sizeBytes() - 1;
      old.write(0, ByteBuffer.wrap(new byte[] {7}));
      old.write(last, ByteBuffer.wrap(new byte[] {7}));
    }
    assertThatThrownBy(() -> LocalMirror.create(wanted)).hasMessageContaining("createWithErase");
    ByteBuffer found = ByteBuffer.allocate(1);

    try (LocalMirror recovered = LocalMirror.create(wanted.withForce().withAssumeClean())) {
      recovered.read(last, found);
      assertThat(found.get(0)).isEqualTo((byte) 7);
    }
    try (LocalMirror erased = LocalMirror.createWithErase(wanted)) {
      erased.read(0, found.clear());
      assertThat(found.get(0)).isZero();
      assertThat(erased.array().checksums().isEnabled()).isTrue();
      assertThat(erased.array().isNeverWritten()).isTrue();
    }
  }

  @Test
  void invalidSettingsAreRejectedImmediately() {
    assertThatThrownBy(() -> NewArray.of("two words", "a", "b"))
        .hasMessageContaining("\"two words\": a name may contain only letters, digits");
    assertThatThrownBy(() -> NewArray.of("vol", "a", "a")).hasMessage("disk a is named twice");
    assertThatThrownBy(() -> NewArray.of("vol")).hasMessage("array vol has no disks");
  }
}
