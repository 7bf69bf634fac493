package io.mirrorctl.it;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.LoopDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.VolumeConfig;
import io.mirrorctl.node.daemon.VolumeCopy;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.SplittableRandom;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests what only a real process shows of {@code export}: its streams, signals and exit status. */
@Tag("slow")
class ExportIT {
  private static final int MIB = 1 << 20;

  @TempDir Path directory;

  private List<String> export(Object target) {
    List<String> command = new ArrayList<>(Jvm.mirrorctl());
    command.addAll(
        List.of("export", "db@a", target.toString(), "--socket=" + directory.resolve("n.sock")));
    return command;
  }

  /** Runs an export as {@code "$@"} in a shell script. */
  private Tool.Output inShell(String script, Object target) {
    List<Object> command = new ArrayList<>(List.of("bash", "-o", "pipefail", "-c", script, "bash"));
    command.addAll(export(target));
    return Tool.of(command).directory(directory).runUnchecked();
  }

  private static List<Path> list(Path parent) throws IOException {
    try (Stream<Path> files = Files.list(parent)) {
      return files.toList();
    }
  }

  @Test
  void onlyACompleteImageEndsWithSuccess() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("qemu-img");
    byte[] data = new byte[2 * MIB];
    new SplittableRandom(1).nextBytes(data);
    byte[] image = ByteBuffer.allocate(8 * MIB).put(3 * MIB, data).array();
    Path original = Files.write(directory.resolve("original.img"), image);
    try (MountedImage xfs =
        MountedImage.create(Files.createDirectory(directory.resolve("xfs")), "xfs", 512)) {
      Path pool = Files.createDirectory(xfs.directory().resolve("pool"));
      Path backups = Files.createDirectory(xfs.directory().resolve("backups"));
      NodeConfig config =
          NodeConfig.of("n1")
              .withSocket(directory.resolve("n.sock"))
              .withScan(ScanConfig.NONE.withLast(directory.resolve("state/n1.json")))
              .withVolumes(VolumeConfig.of(PoolConfig.ofDirectory("p", pool, Env.system())));
      try (MirrorNode node = MirrorNode.start(config)) {
        var _ = node.importVolume(original, VolumeCopy.Target.of("db").withMembers(1));
        var _ = node.createSnapshot("db@a");
        assertThat(node.cloneSnapshot("db@a", VolumeCopy.Target.of("c")).missingMembers())
            .isEqualTo(1);
        var _ = node.createSnapshot("c@a");
        Path copy = directory.resolve("copy.img");
        assertThat(node.exportSnapshot("c@a", copy).sizeBytes()).isEqualTo(image.length);
        assertThat(copy).hasBinaryContent(image);
        assertThat(Tool.of("du", "-m", copy).run().out()).matches("(?s)[23]\t.*");
        assertThatThrownBy(() -> node.exportSnapshot("c@a", copy)).isInstanceOf(IOException.class);
        assertThatThrownBy(() -> node.exportSnapshot("c@a", pool.resolve("x")))
            .isInstanceOf(IOException.class);

        var _ = node.createSnapshot("c@b");
        VolumeCopy.Backup first = node.exportQcow2("c@a", backups);
        VolumeCopy.Backup increment = node.exportQcow2("c@b", backups, "a");
        assertThat(increment.backingFile()).contains(first.path().getFileName().toString());
        Tool.of("qemu-img", "compare", original, increment.path()).run();

        assertThat(inShell("\"$@\" --json | cmp - original.img", "-").status()).isZero();
        assertThat(inShell("\"$@\" | head -c 1 >/dev/null", "-").status()).isEqualTo(1);
        Path pipe = directory.resolve("pipe");
        Tool.of("mkfifo", pipe).run();
        assertThat(inShell("\"$@\" --force", pipe).status()).isEqualTo(4);
        Path member =
            list(pool).stream()
                .filter(file -> file.toString().endsWith(".img"))
                .findAny()
                .orElseThrow();
        Path link = Files.createSymbolicLink(directory.resolve("link"), member);
        assertThat(inShell("\"$@\" --force", link).status()).isEqualTo(4);

        Path small = Files.createDirectory(backups.resolve("small"));
        Tool.of("mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", small).run();
        try {
          assertThat(inShell("\"$@\"", small.resolve("db.img")).status()).isEqualTo(1);
          assertThatThrownBy(() -> node.exportQcow2("c@a", small)).isInstanceOf(IOException.class);
          assertThat(list(small)).isEmpty();
          assertThat(inShell("\"$@\" >" + small.resolve("db.img"), "-").status()).isEqualTo(1);

          // The page cache of a device accepts the image, and only a flush reports the error.
          Tool.of("truncate", "-s", "8M", small.resolve("db.img")).run();
          try (LoopDevice full = LoopDevice.over(small.resolve("db.img"), 512)) {
            assertThat(inShell("\"$@\" >" + full.path(), "-").status()).isEqualTo(1);
          }
        } finally {
          Tool.of("umount", "--lazy", small).run();
        }

        // The file has other data than the snapshot of the same name.
        for (String source : List.of("db@a", "db@a.img")) {
          Files.write(directory.resolve(source), data);
          String volume = source.replace('@', '-');
          String create =
              "\"${@:1:$#-4}\" create %s --members=1 --from=%s \"${@: -1}\""
                  .formatted(volume, source);
          assertThat(inShell(create, "-").status()).isZero();
          assertThat(node.detail(volume).sizeBytes())
              .isEqualTo(source.equals("db@a") ? image.length : data.length);
        }
      }
    }
  }

  @Test
  void aSignalOrALostNodeLeavesNoFile() throws Exception {
    Path backups = Files.createDirectory(directory.resolve("backups"));
    try (var node = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      node.bind(UnixDomainSocketAddress.of(directory.resolve("n.sock")));
      for (boolean signalled : List.of(true, false)) {
        try (var command =
                Background.start(export(backups.resolve("db.img")), directory.resolve("log"));
            SocketChannel client = node.accept()) {
          var out = Channels.newOutputStream(client);
          out.write(
              "{\"reply\":\"progress\",\"value\":{\"doneBytes\":0,\"totalBytes\":4096}}\n"
                  .getBytes(UTF_8));
          out.write(ByteBuffer.allocate(13 + 4096).putInt(9, 4096).put(13, (byte) 1).array());
          command.await("the temporary file exists", () -> list(backups).size() == 1);
          assertThat(list(backups).getFirst().toString()).endsWith(".partial");

          if (signalled) {
            assertThat(command.terminate()).isNotZero();
          } else {
            client.shutdownOutput();
            ClusterNodes.eventually("the command has ended", () -> !command.isAlive());
          }
        }
        assertThat(list(backups)).isEmpty();
      }
    }
  }
}
