package io.mirrorctl.node.image;

import static io.mirrorctl.node.daemon.VolumeCopy.ExportChanges.CLUSTER_BYTES;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.copy.ImageSource;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests the files of backups with QEMU's programs. The snapshot N adds data to the cluster N. */
@Tag("slow")
class BackupFilesTest {
  @TempDir Path directory;
  private Optional<String> missingFile = Optional.empty();
  private String volume = "a:b";
  private long sizeBytes = 8 << 20;

  @BeforeEach
  void requireQemu() {
    HostPrerequisites.requirePrograms("qemu-img", "qemu-io", "qemu-nbd");
  }

  /** Returns a block that an import would take for a zip archive. */
  private static ByteBuffer block(int number) {
    return ByteBuffer.allocate(4096).putInt(0, 0x504b0304).putInt(4, number);
  }

  private VolumeCopy.Backup export(int number) throws IOException {
    return export(
        number, number - 1, sink -> sink.accept((long) number * CLUSTER_BYTES, block(number)));
  }

  private VolumeCopy.Backup export(int number, int base, ImageSource data) throws IOException {
    var node =
        new BackupExport.Node() {
          @Override
          @SuppressWarnings("unchecked")
          public <A> A execute(NodeRequest<A> request, ImageSink pieces) throws IOException {
            if (request instanceof NodeRequest.Snapshot query) {
              int index = Integer.parseInt(query.name());
              return (A)
                  new SnapshotDetail(
                      volume + "@" + index,
                      volume,
                      new UUID(0, index),
                      Instant.ofEpochSecond(index),
                      sizeBytes,
                      4096,
                      SnapshotDetail.READY,
                      true,
                      List.of());
            }
            data.transferTo(pieces);
            return (A) new VolumeCopy.Exported(new UUID(0, number), sizeBytes, 4096, List.of());
          }
        };
    try (var export =
        new BackupExport(
            node,
            name(number),
            base < 0 ? Optional.empty() : Optional.of(name(base)),
            directory,
            Env.system())) {
      missingFile = export.missingFile();
      return export.run();
    }
  }

  private SnapshotName name(int number) {
    return new SnapshotName(volume, String.valueOf(number));
  }

  private Path chain(int files) throws IOException {
    for (int number = 0; number < files - 1; number++) {
      assertThat(export(number).increment()).isEqualTo(number);
    }
    return export(files - 1).path();
  }

  private void assertRestores(Path newest, int files) throws IOException {
    var expected = ByteBuffer.allocate((int) sizeBytes);
    for (int number = 0; number < files; number++) {
      expected.put(number * CLUSTER_BYTES, block(number).array());
    }
    byte[] restored = new byte[(int) sizeBytes];
    try (ImportFile image = ImportFile.open(newest, false, _ -> {})) {
      assertThat(image.request(VolumeCopy.Target.of("v")).volume().sectorBytes()).isEqualTo(4096);
      image.transferTo((offset, data) -> data.get(restored, (int) offset, data.remaining()));
    }
    assertThat(Arrays.mismatch(restored, expected.array())).isNegative();
  }

  private void shell(String script) throws IOException {
    HostCommands.run("sh", "-ec", "cd \"$0\"; " + script, directory.toString());
  }

  @Test
  void theNamesAndTheHeaderHaveTheDocumentedLayout() throws IOException {
    String name = "a_b.19700101T000001Z.1.00000000-0000-0000-0000-000000000001.s4096.inc1.qcow2";
    Path newest = chain(2);
    assertThat(newest).hasFileName(name);
    shell("printf 'mctl\\0\\0\\0\\114%1$s' | cmp -n 84 -i 0:104 - %1$s".formatted(name));
    shell("sha256sum %1$s | cmp - %1$s.sha256".formatted(name));
    assertRestores(newest, 2);
  }

  @Test
  @Repetition(of = "theNamesAndTheHeaderHaveTheDocumentedLayout")
  void theLongestChainThatAnExportAllowsCanBeRestored() throws IOException {
    Path newest = chain(ContainerChain.MAX_DEPTH);
    assertThatThrownBy(() -> export(ContainerChain.MAX_DEPTH)).isInstanceOf(ArrayException.class);
    assertRestores(newest, ContainerChain.MAX_DEPTH);
    shell("qemu-img convert -O raw %s raw".formatted(newest.getFileName()));
  }

  @Test
  void theLargestVolumeFitsEvenIfItsRefcountsNeedABlockForThemselves() throws IOException {
    sizeBytes = VolumeLayout.MAX_BYTES;
    // With the header, 4 L2 tables and 512 clusters of the L1 table, these are 8,191 clusters.
    VolumeCopy.Backup backup =
        export(
            0,
            -1,
            sink -> {
              for (long left = 7674; left > 0; left--) {
                sink.accept(sizeBytes - left * CLUSTER_BYTES, block(0));
              }
            });
    assertThat(backup.fileBytes()).isEqualTo(8194L * CLUSTER_BYTES);
    shell(
        "qemu-img check *.qcow2; qemu-io -r -c 'read -P 0x50 %s 1' *.qcow2"
            .formatted(sizeBytes - CLUSTER_BYTES));
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "rm *.full.qcow2",
        "rm *.inc1.qcow2.sha256",
        "rm *.inc2.qcow2.sha256",
        "truncate -s 0 *.full.qcow2.sha256",
        "truncate -s -1 *.inc1.qcow2",
        "cp *.full.qcow2 *.inc1.qcow2; cp *.full.qcow2.sha256 *.inc1.qcow2.sha256",
        "cp *.inc2.qcow2 *.inc1.qcow2",
        "echo x | dd of=$(ls *.full.qcow2) bs=1 seek=20000 conv=notrunc",
        "echo x | dd of=$(ls *.inc2.qcow2) bs=1 seek=20000 conv=notrunc",
        "dd if=/dev/zero of=$(ls *.inc2.qcow2) count=1 conv=notrunc"
      })
  void aMissingOrAlteredFileIsRefused(String damage) throws IOException {
    Path newest = chain(3);
    shell(damage);
    assertThatThrownBy(() -> ImportFile.open(newest, false, _ -> {}).close())
        .isInstanceOf(ArrayException.class);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "truncate -s -1 *.inc1.qcow2",
        "truncate -s -16384 *.full.qcow2",
        "truncate -s 0 *.full.qcow2",
        "truncate -s 0 *.full.qcow2.sha256",
        "dd if=/dev/zero of=$(ls *.full.qcow2) count=1 conv=notrunc"
      })
  void aVisiblyDamagedChainIsNotContinued(String damage) throws IOException {
    var _ = chain(2);
    shell(damage);
    assertThatThrownBy(() -> export(2))
        .isInstanceOf(ArrayException.class)
        .hasMessageContaining("damaged");
    assertThat(directory.toFile().list()).hasSize(4);
  }

  @ParameterizedTest
  @CsvSource({
    "true,",
    "rm *.qcow2,",
    "rm *.full.qcow2, full.qcow2",
    "rm *.inc1.qcow2, inc1.qcow2",
    "rm *.full.qcow2.sha256, full.qcow2.sha256"
  })
  void aMissingFileIsReportedUnlessTheChainIsStoredElsewhere(String removal, String missing)
      throws IOException {
    var _ = chain(2);
    shell(removal);
    assertThat(export(2).increment()).isEqualTo(2);
    assertThat(missingFile.map(name -> name.replaceFirst(".*s4096\\.", "")))
        .isEqualTo(Optional.ofNullable(missing));
  }

  @ParameterizedTest
  @ValueSource(strings = {"ln -s %s latest", "mv %s latest", "gzip <%s >latest"})
  void aBackupIsRecognizedUnderAnotherName(String rename) throws IOException {
    shell(rename.formatted(chain(2).getFileName()));
    assertRestores(directory.resolve("latest"), 2);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "true",
        "rm $f",
        "mv $f.sha256 $f.sha256.0123abcd.partial",
        "rm $f.sha256; mv $f $f.0123abcd.partial"
      })
  void aRepetitionCompletesTheFiles(String interruption) throws IOException {
    volume = "v".repeat(64);
    Path newest = chain(2);
    shell("f=%s; %s".formatted(newest.getFileName(), interruption));
    assertThat(export(1).existed()).isEqualTo(interruption.equals("true"));
    assertThat(directory.toFile().list()).hasSize(4);
    assertRestores(newest, 2);
  }

  @Test
  void aDifferentFileIsNeitherReplacedNorMarkedAsComplete() throws IOException {
    Path newest = chain(2);
    assertThat(export(5, -1, _ -> {}).increment()).isZero();
    assertThatThrownBy(() -> export(1, 5, _ -> {})).isInstanceOf(ArrayException.class);
    shell("truncate -s 20000 *.inc1.qcow2");
    assertThatThrownBy(() -> export(1)).isInstanceOf(ArrayException.class);
    shell("rm *.inc1.qcow2.sha256");
    assertThatThrownBy(() -> export(1)).isInstanceOf(ArrayException.class);
    assertThatThrownBy(() -> export(2)).isInstanceOf(ArrayException.class);
    assertThat(newest).hasSize(20000);
    assertThat(directory.toFile().list()).hasSize(5);

    Files.delete(newest);
    assertRestores(export(1).path(), 2);
  }

  @Test
  void aFailedExportLeavesNoFile() {
    ImageSource failing =
        sink -> {
          for (long cluster = 0; cluster < 100; cluster++) {
            sink.accept(cluster * CLUSTER_BYTES, block(0));
          }
          assertThat(directory).isDirectoryContaining("glob:**.full.qcow2.????????.partial");
          throw new IOException("lost");
        };
    assertThatThrownBy(() -> export(0, -1, failing)).hasMessage("lost");
    assertThat(directory).isEmptyDirectory();
  }
}
