package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.MemberImages;
import io.mirrorctl.core.LocalMirror;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests that a new array shows the data of a former one only on request, and then all of it. */
class CreateOnUsedDisksTest {
  private static final int BYTES = 3 << 20;

  @TempDir Path directory;
  private Path first;
  private Path second;

  @BeforeEach
  void makeDisks() throws IOException {
    first = MemberImages.sparse(directory.resolve("a"), BYTES);
    second = MemberImages.sparse(directory.resolve("b"), BYTES);
  }

  private Cli.Run create(int status, String options) {
    var words = new ArrayList<Object>(List.of("create", "vol", first, second));
    words.addAll(Splitter.on(' ').omitEmptyStrings().splitToList(options));
    Cli.Run run = Cli.run(words.toArray());
    assertThat(run.code()).as(run.err()).isEqualTo(status);
    return run;
  }

  /** Creates an array, fills it, and returns its data. */
  private byte[] fillArray(String options) throws IOException {
    create(0, "--assume-clean " + options);
    try (var mirror = LocalMirror.assemble(first, second)) {
      byte[] data = new byte[(int) mirror.sizeBytes()];
      Arrays.fill(data, (byte) 7);
      mirror.write(0, ByteBuffer.wrap(data));
      return data;
    }
  }

  private void zeroSuperblocks() {
    assertThat(Cli.run("zero-superblock", first, second).code()).isZero();
  }

  private static byte[] contents(LocalMirror mirror) throws IOException {
    ByteBuffer data = ByteBuffer.allocate((int) mirror.sizeBytes());
    mirror.read(0, data);
    return data.array();
  }

  @Test
  void formerMembersStayUnchangedUntilTheOperatorErasesThem() throws IOException {
    byte[] _ = fillArray("--no-checksums");
    zeroSuperblocks();
    byte[] before = Files.readAllBytes(first);

    assertThat(create(4, "").err()).contains(first + " was a member", "--erase", "--force");
    assertThat(create(0, "--erase --dry-run").out()).contains("would be erased");
    assertThat(Files.readAllBytes(first)).isEqualTo(before);

    create(0, "--erase");

    assertThat(Cli.run("examine", "--json", second).json().get("state").asString())
        .isEqualTo("clean");
    assertThat(Cli.run("compare", first, second).code()).isZero();
    try (var mirror = LocalMirror.assemble(first, second)) {
      assertThat(contents(mirror)).isEqualTo(new byte[(int) mirror.sizeBytes()]);
      assertThat(mirror.array().checksums().isEnabled()).isTrue();
    }
  }

  @Test
  void anErasureCoversTheWholeOfEveryDisk() throws IOException {
    second = MemberImages.sparse(directory.resolve("larger"), 600L << 20);
    long[] used = {0, 1 << 20, 300L << 20, (600L << 20) - 1};
    for (long offset : used) {
      MemberImages.write(second, offset, new byte[] {7});
    }
    assertThat(create(4, "").err()).contains("--erase");

    create(0, "--erase");

    for (long offset : used) {
      assertThat(MemberImages.read(second, offset, 1)).containsOnly(0);
    }
  }

  @Test
  void aFormerMemberCanBeASpare() throws IOException {
    byte[] _ = fillArray("");
    zeroSuperblocks();
    Path blank = MemberImages.sparse(directory.resolve("c"), BYTES);

    assertThat(Cli.run("create", "vol", blank, "--spare", first).code()).isZero();
  }

  @ParameterizedTest
  @CsvSource({
    "'', false, --force, true",
    "'', true, --assume-clean, true",
    "--no-checksums, false, --force, false",
    "--no-checksums, true, --assume-clean, false",
    "--no-checksums, false, --force --size=2M, false",
    "--no-checksums --size=1M, true, --force --size=1M, true",
    "--bitmap=none, true, --force, false",
    // The largest size with checksums, which release 0.6 chose.
    "--size=2036K, false, --force, true"
  })
  void anArrayThatIsCreatedAgainHasAllItsData(
      String former, boolean losesSuperblocks, String options, boolean hasChecksums)
      throws IOException {
    byte[] data = fillArray(former);
    if (losesSuperblocks) {
      zeroSuperblocks();
    }

    Cli.Run run = create(0, options);

    assertThat(run.err().contains("gets no checksums")).isEqualTo(!hasChecksums);
    try (var mirror = LocalMirror.assemble(first, second)) {
      assertThat(contents(mirror)).isEqualTo(data);
      assertThat(mirror.array().checksums().isEnabled()).isEqualTo(hasChecksums);
    }
  }

  @Test
  void checksumsTakeTheEndOfAFormerArrayOnRequest() throws IOException {
    byte[] _ = fillArray("--no-checksums");

    assertThat(create(0, "--force --checksums").out()).contains("Checksums : on");
  }

  @Test
  void theDataStaysInPlaceOnDisksThatHaveBeenEnlarged() throws IOException {
    byte[] data = fillArray("");
    for (Path disk : List.of(first, second)) {
      MemberImages.write(disk, (8L << 30) - 1, new byte[1]);
    }
    assertThat(Cli.run("zero-superblock", first).code()).isZero();

    assertThat(create(4, "--force --bitmap-chunk=4K --cluster=lab --nodes=8").err())
        .contains("would overwrite the start");

    create(0, "--force --assume-clean");

    try (var mirror = LocalMirror.assemble(first, second)) {
      ByteBuffer start = ByteBuffer.allocate(data.length);
      mirror.read(0, start);
      assertThat(start.array()).isEqualTo(data);
      assertThat(mirror.array().checksums().isEnabled()).isTrue();
    }
  }

  @Test
  void anArrayWhoseMetadataIsGoneKeepsItsEnd() throws IOException {
    byte[] data = fillArray("--no-checksums");
    for (Path disk : List.of(first, second)) {
      MemberImages.write(disk, 0, new byte[1 << 20]);
    }

    assertThat(create(0, "--force --assume-clean").err()).contains("gets no checksums");

    try (var mirror = LocalMirror.assemble(first, second)) {
      assertThat(contents(mirror)).isEqualTo(data);
    }
  }

  @Test
  void anAttemptWithAWrongSizeDoesNotEndangerTheNextOne() throws IOException {
    byte[] data = fillArray("--no-checksums");
    create(0, "--force --size=1M");

    create(0, "--force");

    try (var mirror = LocalMirror.assemble(first, second)) {
      assertThat(contents(mirror)).isEqualTo(data);
    }
  }
}
