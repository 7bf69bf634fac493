package io.mirrorctl.node.image;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.LoopDevice;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.node.daemon.VolumeCopy;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.SplittableRandom;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests the sources of imports with images that the real programs have made. */
@Tag("slow")
class ImportFileTest {
  private static final int MIB = 1 << 20;

  @TempDir Path directory;
  private final List<String> notes = new ArrayList<>();
  private final byte[] disk = new byte[6 * MIB];

  @BeforeEach
  void createDisk() throws IOException {
    HostPrerequisites.requirePrograms(
        "qemu-img", "qemu-nbd", "xz", "zstd", "bzip2", "sfdisk", "mkfs.xfs");
    var random = new SplittableRandom(1);
    for (int i = 0; i < 100_000; i++) {
      disk[i] = (byte) random.nextInt(16);
      disk[disk.length - 1 - i] = (byte) random.nextInt(16);
    }
    Files.write(directory.resolve("raw"), disk);
  }

  private void shell(String script) throws IOException {
    HostCommands.run("sh", "-ec", "cd \"$0\"; " + script, directory.toString());
  }

  private ImportFile open(String name, boolean force) throws IOException {
    notes.clear();
    return ImportFile.open(directory.resolve(name), force, notes::add);
  }

  private VolumeCopy.Import request(String name, boolean force) throws IOException {
    try (ImportFile image = open(name, force)) {
      return image.request(VolumeCopy.Target.of("v"));
    }
  }

  private void assertImports(String name, byte[] expected) throws IOException {
    try (ImportFile image = open(name, false)) {
      assertThat(image.request(VolumeCopy.Target.of("v")).imageBytes()).isEqualTo(expected.length);
      byte[] copy = new byte[expected.length];
      var sent = new AtomicLong();
      image.transferTo((offset, data) -> {
        sent.addAndGet(data.remaining());
        data.get(copy, (int) offset, data.remaining());
      });
      assertThat(Arrays.mismatch(copy, expected)).isEqualTo(-1);
      assertThat(sent).as("holes are not sent").hasValueLessThanOrEqualTo(2 * MIB);
    }
  }

  private void assertRefused(String name) {
    assertThatThrownBy(() -> open(name, false).close()).isInstanceOf(ArrayException.class);
  }

  private void assertTruncationsRefused(String name, String part) throws IOException {
    try (var file = FileChannel.open(directory.resolve(part), StandardOpenOption.WRITE)) {
      for (long size : new long[] {file.size() - 1, file.size() - 512, file.size() / 2, 1024, 3}) {
        file.truncate(size);
        assertRefused(name);
      }
    }
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          qcow2                                   | a.img   | a.img
          qcow2 -c                                | a.img   | a.img
          qcow2 -c -o compression_type=zstd       | a.img   | a.img
          qcow2 -o compat=0.10,cluster_size=4096  | a.img   | a.img
          qcow2 -o extended_l2=on                 | a.img   | a.img
          qcow2 -o data_file=data                 | a.img   | data
          vmdk                                    | a.vmdk  | a.vmdk
          vmdk -o subformat=twoGbMaxExtentSparse  | a.vmdk  | a-s001.vmdk
          vmdk -o subformat=monolithicFlat        | a b.vmdk | a b-flat.vmdk
          vpc -o force_size=on                    | a.vhd   | a.vhd
          vpc -o force_size=on,subformat=fixed    | a.vhd   | a.vhd
          vhdx -o block_size=1M                   | a.vhdx  | a.vhdx
          vdi                                     | -a:b,c% | -a:b,c%
          """)
  void aContainerImportsOnlyIfItIsComplete(String format, String name, String part)
      throws IOException {
    shell("qemu-img convert -O %s raw './%s'".formatted(format, name));
    assertImports(name, disk);
    assertTruncationsRefused(name, part);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "gzip <raw",
        "xz -0 <raw",
        "pzstd -qc raw",
        "bzip2 -1 <raw",
        "(head -c 999 raw | gzip; tail -c +1000 raw | gzip)",
        "qemu-img convert -O qcow2 raw q; xz -0 <q",
        "qemu-img convert -O vpc -o force_size=on,subformat=fixed raw q; zstd <q",
      })
  void aCompressedFileImportsOnlyIfItIsComplete(String command) throws IOException {
    shell(command + " >image");
    assertImports("image", disk);
    assertTruncationsRefused("image", "image");
  }

  @ParameterizedTest
  @ValueSource(strings = {"gzip", "xz", "zstd", "bzip2"})
  void aDamagedStreamIsNotTakenForTheEnd(String program) throws IOException {
    shell("head -c 4096 raw | %s >a; (cat a; printf X; tail -c +2 a) >image".formatted(program));
    assertRefused("image");
  }

  @ParameterizedTest
  @CsvSource({"zlib, 1", "zlib, 2", "zstd, 1", "zstd, 2"})
  void aCompressedClusterMayEndWithinTheLastSector(String type, int clusters) throws IOException {
    shell("qemu-img convert -O qcow2 -o compression_type=%s raw q".formatted(type));
    shell(
        "qemu-io -c 'write -c -P 7 512k 64k' %s q"
            .formatted(clusters == 1 ? "" : "-c 'write -c -P 7 576k 64k'"));
    Arrays.fill(disk, 512 << 10, (512 + 64 * clusters) << 10, (byte) 7);
    assertImports("q", disk);
    assertTruncationsRefused("q", "q");
  }

  @ParameterizedTest
  @CsvSource({
    "\\276\\272\\376\\312, ESXi",
    "COWD, ESXi",
    "Bochs Virtual HD Image, Bochs",
    "\\043!/bin/sh\\n#V2.0 Format, cloop",
    "sprs\\0\\0\\0\\3, macOS"
  })
  void aContainerThatCannotBeDecodedIsNamed(String magic, String kind) throws IOException {
    shell("printf '%s' >f; truncate -s 1M f; gzip -k f".formatted(magic));
    for (String name : List.of("f", "f.gz")) {
      assertThatThrownBy(() -> open(name, false).close()).hasMessageContaining(kind);
    }
  }

  /** QEMU stores the file parameters and the sector size at these offsets of the metadata. */
  @ParameterizedTest
  @CsvSource({"65540, \\2, parent disk", "65569, \\20, 4096 bytes"})
  void anUnsupportedVhdxIsNotCalledDamaged(int offset, String value, String reason)
      throws IOException {
    shell(
        "qemu-img create -f vhdx f 1M; printf '%s' | dd of=f bs=1 seek=%s conv=notrunc"
            .formatted(value, 3 * MIB + offset));
    assertThatThrownBy(() -> open("f", false).close())
        .hasMessageContaining(reason)
        .hasMessageNotContaining("download");
  }

  @Test
  void aGptWithoutAProtectiveMbrIsIgnored() throws IOException {
    shell(
        """
        truncate -s 8M old
        echo , | sfdisk --no-tell-kernel --no-reread -X gpt old
        echo , | sfdisk --no-tell-kernel --no-reread raw
        dd if=old of=raw skip=1 seek=1 count=33 conv=notrunc
        """);
    assertImports("raw", Files.readAllBytes(directory.resolve("raw")));
  }

  @ParameterizedTest
  @ValueSource(strings = {"cp raw f; mkswap f", "mkdir d; cp raw d; mkfs.cramfs d f"})
  void contentsDeclareTheirExactSize(String script) throws IOException {
    shell(script);
    assertImports("f", Files.readAllBytes(directory.resolve("f")));
    shell("truncate -s -1 f");
    assertRefused("f");
  }

  @Test
  void aStreamOptimizedVmdkMayLocateItsTablesInAFooter() throws IOException {
    shell("qemu-img convert -O vmdk -o subformat=streamOptimized raw q; head -c 100000 q >cut");
    assertImports("q", disk);
    assertRefused("cut");

    // VMware appends a footer marker, a copy of the header, and an end marker.
    byte[] stream = Files.readAllBytes(directory.resolve("q"));
    byte[] vmware = Arrays.copyOf(stream, stream.length + 1536);
    ByteBuffer.wrap(vmware)
        .putLong(56, -1)
        .put(stream.length + 12, (byte) 3)
        .put(stream.length + 512, stream, 0, 512);
    Files.write(directory.resolve("q"), vmware);
    assertImports("q", disk);
    assertTruncationsRefused("q", "q");
  }

  @ParameterizedTest
  @CsvSource({"qcow2, qcow2", "vmdk, vmdk", "vmdk, vmdk -o subformat=twoGbMaxExtentSparse"})
  void backingFilesAreNamedAndChecked(String format, String overlay) throws IOException {
    shell(
        """
        qemu-img convert -O %1$s raw base
        qemu-img create -f %2$s -F %1$s -b base middle
        qemu-io -c 'write -P 7 4096 512' middle
        qemu-img create -f qcow2 -F %1$s -b "$PWD/middle" top
        """
            .formatted(format, overlay));
    Arrays.fill(disk, 4096, 4608, (byte) 7);
    assertImports("top", disk);
    assertThat(String.join("\n", notes)).contains("/middle", "/base");
    assertTruncationsRefused("top", "base");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "qemu-img create -f qcow2 -F raw -b ../raw top",
        "ln -s ../raw link; qemu-img create -f qcow2 -F raw -b link top",
        "qemu-img create -f qcow2 -F raw -b ../raw b; qemu-img create -f qcow2 -F qcow2 -b b top",
        "qemu-img create -f qcow2 -o data_file=$0/data top 1M",
        "qemu-img create -f qcow2 -u -F raw -b file:$0/raw top 1M",
        "mkfifo pipe; qemu-img create -f qcow2 -u -F raw -b pipe top 1M",
        "qemu-img create -f qcow2 -u -F qcow2 -b top loop 1M; mv loop top",
        "qemu-img create -f vmdk -o subformat=monolithicFlat top 1M; sed -i s,top-flat,../raw, top",
        "qemu-img create -f vmdk -o subformat=twoGbMaxExtentSparse a 1M; mv a-s001 top",
      })
  void anImageMustBeCompleteWithinItsDirectory(String script) throws IOException {
    shell("mkdir in; cd in; " + script);
    assertRefused("in/top");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "tar cf f raw",
        "tar --format=v7 -cf f raw",
        "tar czf f raw",
        "gzip <raw | gzip >f",
        "gzip </dev/null >f",
        "echo '<!DOCTYPE html>' >f; truncate -s 4096 f",
        "seq 1000 >f",
        "qemu-img convert -O qed raw f",
        "qemu-img create -f vdi f 1M; printf '\\4' | dd of=f bs=1 seek=76 conv=notrunc",
        "mkfs.ext4 -q f 4M; truncate -s -1024 f",
        "mkfs.ext4 -q e 4M; head -c 3M e | zstd >f",
        "mkfs.ext4 -q e 4M; truncate -s 3M e; qemu-img convert -O qcow2 e f",
        "mkfs.xfs -q -d file,name=f,size=300m; truncate -s 2048 f",
        "cp raw f; echo ,1M | sfdisk --no-tell-kernel --no-reread -X gpt f; truncate -s -512 f",
        "cp raw f; echo , | sfdisk --no-tell-kernel --no-reread f; truncate -s -512 f",
      })
  void onlyForceTakesWhatIsNotACompleteDisk(String script) throws IOException {
    shell(script);
    assertRefused("f");
    assertThat(request("f", true).imageBytes()).isEqualTo(Files.size(directory.resolve("f")));
  }

  @Test
  void theGeometryIsKeptOrItsChangeIsNoted() throws IOException {
    shell("truncate -s 6M gpt mbr");
    // fdisk would need no loop device, but it flushes the file systems of all other tests.
    try (LoopDevice device = LoopDevice.over(directory.resolve("gpt"), 4096)) {
      shell("echo , | sfdisk --no-tell-kernel --no-reread -X gpt " + device.path());
    }
    shell(
        """
        mkfs.ext4 -q ext 4M
        zstd -q gpt
        echo 256,1024 | sfdisk --no-tell-kernel --no-reread mbr
        dd if=ext of=mbr bs=1M seek=1 conv=notrunc
        truncate -s 6291968 odd
        echo , | sfdisk --no-tell-kernel --no-reread -X gpt odd
        """);
    for (String name : List.of("gpt", "gpt.zst", "mbr")) {
      assertThat(request(name, false).volume().sectorBytes()).as(name).isEqualTo(4096);
      assertThat(notes).isEmpty();
    }
    assertThat(request("odd", false).volume().sectorBytes()).isEqualTo(512);
    assertThat(String.join("\n", notes)).contains("6295552", "gpt-bak-std");
    assertImports("raw", disk);
    assertThat(notes).hasSize(1);
  }

  @Test
  void aFileWithAWriterIsRefused() throws Exception {
    Path raw = directory.resolve("raw");
    try (var _ = FileDevice.open(raw, new DeviceAccess.Exclusive())) {
      assertRefused("raw");
    }
    try (ImportFile image = open("raw", false)) {
      assertThatThrownBy(() -> shell("qemu-io -f raw -c 'write 0 512' raw"))
          .isInstanceOf(IOException.class);
      shell("echo >>raw");
      assertThatThrownBy(() -> image.transferTo((_, _) -> {})).isInstanceOf(ArrayException.class);
    }
    Process writer =
        new ProcessBuilder("cat")
            .redirectOutput(ProcessBuilder.Redirect.appendTo(raw.toFile()))
            .start();
    try {
      assertRefused("raw");
    } finally {
      writer.destroy();
    }
  }

  @Test
  void aDeviceMustBeUnusedAndIsNeverDecoded() throws IOException {
    HostPrerequisites.requireRoot();
    try (MountedImage mounted = MountedImage.create(directory, "ext4", 4096)) {
      assertRefused(mounted.device().toString());
      assertRefused("image");
      assertThat(request(mounted.device().toString(), true).imageBytes()).isEqualTo(64 * MIB);
      assertThat(notes).hasSize(1);
    }
    try (LoopDevice loop = LoopDevice.over(directory.resolve("raw"), 4096)) {
      assertThat(request(loop.path().toString(), false).volume().sectorBytes()).isEqualTo(4096);
      shell("qemu-img create -f qcow2 q 1M; dd if=q bs=1M conv=fsync of=" + loop.path());
      assertRefused(loop.path().toString());
    }
  }

  /** A node of an earlier release, which accepts no amount, acts like one without room. */
  @ParameterizedTest
  @CsvSource({"1048576, 1048576", "100000, 8192", "0, 0"})
  void storedZeroesAreCountedOnlyIfTheyFit(long room, long expected) throws IOException {
    byte[] data = new byte[1 << 20];
    data[5000] = 1;
    data[900_000] = 1;
    Files.write(directory.resolve("f"), data);
    ImportFile.Planner node =
        dryRun -> {
          if (((VolumeCopy.Import) dryRun.change()).dataBytes() > room) {
            throw new IOException("refused");
          }
          return "accepted";
        };

    try (ImportFile image = open("f", true)) {
      VolumeCopy.Import request = image.request(VolumeCopy.Target.of("v"));
      assertThat(image.measure(request, node, sink -> sink).dataBytes()).isEqualTo(expected);
    }
  }
}
