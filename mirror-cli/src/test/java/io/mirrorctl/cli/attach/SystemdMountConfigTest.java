package io.mirrorctl.cli.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.host.FakeSystemd;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class SystemdMountConfigTest {
  @TempDir Path directory;

  @Test
  void aSharedArrayIsMountedAtBootOnlyAsAClusterFileSystem() throws IOException {
    var boot = new SystemdMountConfig(new FakeSystemd(directory).host, "vol");
    Optional<Path> data = Optional.of(Path.of("/data"));
    String unit = "/etc/systemd/system/data.mount";

    assertThat(boot.plan(List.of("--shared=true"), data, "").files().get(unit))
        .contains("\nType=ocfs2,gfs2\n", " o2cb.service");
    assertThat(boot.plan(List.of(), data, "").files().get(unit)).doesNotContain("Type=", "o2cb");
  }

  @Test
  void unitsAreInstalledOnceAndRemovedCompletely() throws IOException {
    var system = new FakeSystemd(directory);
    var boot = new SystemdMountConfig(system.host, "vol");
    SystemdMountConfig.Plan plan =
        boot.plan(List.of("--nbd=h1:10809"), Optional.of(Path.of("/srv/a-b 5%ä")), "noatime");
    boot.install(plan, false, _ -> {});
    assertThat(
            system
                .host
                .read("/etc/systemd/system/srv-a\\x2db\\x205\\x25\\xc3\\xa4.mount")
                .orElseThrow())
        .contains("Where=/srv/a-b 5%%ä\n", "Options=_netdev,nofail,noatime\n");
    boot.install(plan, false, _ -> {});
    assertThatThrownBy(() ->
            boot.check(boot.plan(List.of("--nbd=h1:10809"), Optional.of(Path.of("/other")), "")))
        .hasMessageContaining("detach vol --forget");
    boot.remove(_ -> {});
    assertThat(system.files()).isEmpty();
    assertThat(system.commands)
        .filteredOn(command -> command.startsWith("chattr"))
        .containsExactly("chattr +i /srv/a-b 5%ä", "chattr -i /srv/a-b 5%ä");
  }

  @Test
  void onlyTheUnitOfACloneHasNouuidAndTheCommandCanBeRepeated() throws IOException {
    var system = new FakeSystemd(directory);
    var boot = new SystemdMountConfig(system.host, "vol");
    Path unit = system.host.path("/etc/systemd/system/data.mount");
    SystemdMountConfig.Plan plan = boot.plan(List.of(), Optional.of(Path.of("/data")), "x-a=$1");

    boot.install(plan, true, _ -> {});
    assertThat(Files.readAllLines(unit)).contains("Options=_netdev,nofail,x-a=$1,nouuid");
    assertThat(boot.check(plan)).isTrue();

    boot.install(plan, false, _ -> {});
    assertThat(Files.readAllLines(unit)).contains("Options=_netdev,nofail,x-a=$1");
  }

  @Test
  void anFstabEntryIsNotOverridden() throws IOException {
    var system = new FakeSystemd(directory);
    var boot = new SystemdMountConfig(system.host, "vol");
    SystemdMountConfig.Plan plan = boot.plan(List.of(), Optional.of(Path.of("/data")), "");
    system.host.write("/etc/fstab", "#/dev/md0 /data ext4\n/dev/md1 /data2 ext4\n");
    assertThat(boot.check(plan)).isFalse();
    system.host.write("/etc/fstab", "/dev/md0\t/data/ ext4 defaults");
    assertThatThrownBy(() -> boot.check(plan)).hasMessageContaining("/etc/fstab has an entry");
  }

  @Test
  void foreignUnitsAreKeptAndOptionsCannotAddSettings() throws IOException {
    var system = new FakeSystemd(directory);
    var boot = new SystemdMountConfig(system.host, "vol");
    Optional<Path> data = Optional.of(Path.of("/data"));
    system.host.write("/etc/systemd/system/data.mount", "[Mount]\n");
    assertThatThrownBy(() -> boot.install(boot.plan(List.of(), data, ""), false, _ -> {}))
        .hasMessageContaining("not overwritten");
    boot.remove(_ -> {});
    assertThat(system.files().values()).containsExactly("[Mount]\n");
    assertThatThrownBy(() -> boot.plan(List.of(), data, "ro\nWhat=/dev/sda"))
        .hasMessageContaining("control character");
    assertThatThrownBy(() -> boot.plan(List.of(), Optional.of(Path.of("/a" + "-".repeat(70))), ""))
        .hasMessageContaining("too long");
  }
}
