package io.mirrorctl.it;

import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Runs the program on a host whose disks {@code /dev/sdb} and {@code /dev/sdc} have no links. The
 * host is a mount namespace with its own {@code /dev}, {@code /etc}, {@code /run} and {@code
 * /var/lib}. {@code packaging/try-guest} covers udev and md.
 */
@Tag("slow")
class DiskIdentityIT {
  private static final String HOST =
      """
      cp -a /etc etc; rm -rf etc/mirrorctl etc/mdadm*
      mkdir -p etc/mirrorctl etc/mdadm run lib/dpkg dev; : >etc/mdadm/mdadm.conf
      mount -t tmpfs dev dev; cp -a /dev/null /dev/random /dev/urandom dev; ln -s /proc/self/fd dev/fd
      cp -a "$0" dev/sdb; cp -a "$1" dev/sdc
      [ ! -e /usr/sbin/update-initramfs ] || mount --bind /bin/true /usr/sbin/update-initramfs
      mount --bind etc /etc; mount --bind lib /var/lib; mount --bind dev /dev; mount -n --bind run /run
      echo ready; exec sleep infinity
      """;

  @TempDir Path directory;
  private final List<AutoCloseable> resources = new ArrayList<>();
  private Background host;

  @BeforeEach
  void startHost() throws IOException {
    HostPrerequisites.requireRoot();
    List<String> command = new ArrayList<>(List.of("env", "-C", directory.toString()));
    command.addAll(Mounts.shellInNewNamespace("set -e; " + HOST));
    for (String name : List.of("first", "second")) {
      var disk = SectorLoopDevice.attach(file(name));
      resources.add(disk);
      command.add(disk.path().toString());
    }
    host = start(command);
    awaitReady(host);
  }

  @AfterEach
  void stopHost() throws Exception {
    for (AutoCloseable resource : resources.reversed()) {
      resource.close();
    }
  }

  private Path file(String name) throws IOException {
    return Files.write(directory.resolve(name), new byte[8 << 20]);
  }

  private Background start(List<String> command) {
    var process = Background.start(command, directory.resolve("log" + resources.size()));
    resources.add(process);
    return process;
  }

  private static void awaitReady(Background process) {
    process.await("ready line", () -> process.log().lines().anyMatch(l -> l.startsWith("ready")));
  }

  private List<String> onHost(List<String> command) {
    List<String> words = new ArrayList<>(List.of("nsenter", "-m", "-t", "" + host.pid()));
    words.addAll(List.of("env", "-u", "XDG_STATE_HOME", "-u", "XDG_RUNTIME_DIR"));
    words.addAll(command);
    return words;
  }

  private Tool mirrorctl(Object... arguments) {
    return Tool.of(onHost(LauncherCommand.command(arguments)));
  }

  private Background serve(Object... arguments) {
    Background server = start(onHost(LauncherCommand.command(arguments)));
    awaitReady(server);
    return server;
  }

  private void shell(String script) {
    Tool.of(onHost(List.of("sh", "-ec", script))).run();
  }

  private void swapNames() {
    shell("cd /dev; mv sdb moved; mv sdc sdb; mv moved sdc");
  }

  private Path mdadmConf() {
    return directory.resolve("etc/mdadm/mdadm.conf");
  }

  private String ignoreLine(String disk) {
    String examined = mirrorctl("examine", disk).run().out();
    return examined.replaceFirst("(?s).*Array UUID : (\\S+).*", "ARRAY <ignore> UUID=$1\n");
  }

  @Test
  void anExportFollowsADiskThatAClientHasMadeAMember() {
    Object[] export = {"serve-disk", "/dev/sdb", "--nbd", "unix:/run/disk"};
    Background server = serve(export);
    mirrorctl("create", "vol", "nbd+unix:///?socket=/run/disk", "missing").run();
    String line = ignoreLine("/dev/sdb");
    server.await("exclusion", () -> Files.readString(mdadmConf()).equals(line));
    server.kill();
    swapNames();

    Background moved = serve(export);
    assertThat(moved.log()).contains("disk=/dev/sdc name=sdb ", "/fences/dev-sdb");

    moved.kill();
    shell("rm /dev/sdc");
    assertThat(mirrorctl(export).runUnchecked().status()).isEqualTo(1);
  }

  @Test
  void anExportOfAnEarlierReleaseIsProtectedAtTheUpgrade() throws IOException {
    mirrorctl("create", "vol", "/dev/sdb", "/dev/sdc").run();
    Files.writeString(mdadmConf(), "");
    Files.writeString(directory.resolve("etc/mirrorctl/disk-d1.env"), "DISK=\"/dev/sdb\"\n");

    mirrorctl("protect-disks").run();
    swapNames();

    assertThat(mdadmConf()).hasContent(ignoreLine("/dev/sdb"));
    assertThat(serve("serve-disk", "/dev/sdb", "--nbd", "unix:/run/disk").log())
        .contains("disk=/dev/sdc ");
  }

  @Test
  void createExcludesTheArrayBeforeItWritesASuperblock() throws IOException {
    Path lockFile = directory.resolve("run/mirrorctl-mdadm.lock");
    Background create;
    try (var lock = FileChannel.open(lockFile, CREATE, WRITE)) {
      var _ = lock.lock();
      String waiter = ".*-> .*:%s .*".formatted(Files.getAttribute(lockFile, "unix:ino"));
      create = start(onHost(LauncherCommand.command("create", "vol", "/dev/sdb", "/dev/sdc")));
      create.await(
          "wait for the lock",
          () ->
              Files.readAllLines(Path.of("/proc/locks")).stream().anyMatch(l -> l.matches(waiter)));
      assertThat(mirrorctl("examine", "/dev/sdb").runUnchecked().status()).isEqualTo(1);
    }

    create.await("exit", () -> !create.isAlive());
    assertThat(mdadmConf()).hasContent(ignoreLine("/dev/sdb"));
  }

  @Test
  void onlyAnArrayThatStartsAtBootIsExcluded() throws IOException {
    serve("node", "--name", "n1", "--nbd", "unix:/run/nbd");
    mirrorctl("create", "vol", file("a"), "missing", "--start").run();
    assertThat(mdadmConf()).isEmptyFile();
    mirrorctl("add", "vol", "/dev/sdb").run();
    String added = ignoreLine("/dev/sdb");
    assertThat(mdadmConf()).hasContent(added);

    mirrorctl("create", "other", "/dev/sdc").run();
    Files.writeString(mdadmConf(), "");
    mirrorctl("assemble", "other", "/dev/sdc").run();
    mirrorctl("protect-disks").run();
    assertThat(mdadmConf()).hasContent(added);

    mirrorctl("assemble", "other", "--remember").run();
    assertThat(mdadmConf()).hasContent(added + ignoreLine("/dev/sdc"));
  }
}
