package io.mirrorctl.cli.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.attach.failover.ServiceAddress;
import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.cli.host.SystemdUnitEscaper;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.HostProfile;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class FailoverUnitsTest {
  private static final String UNITS = "/etc/systemd/system/";

  @TempDir Path directory;
  private FakeSystemd system;
  private FailoverUnits units;

  @BeforeEach
  void createHost() throws IOException {
    system = new FakeSystemd(directory);
    units = new FailoverUnits(system.host, "vol");
  }

  @Test
  void unitsAreInstalledOnceAndRemovedCompletely() throws IOException {
    system.host.write(UNITS + "db@a\\x2db.service.d/own.conf", "[Service]\n");
    FailoverConfig config = config("vol", "/srv/a-b 5%ä", "db@a\\x2db.service", "web.socket");

    install(units, config);
    Map<Path, String> installed = system.files();
    install(units, config);

    assertThat(system.files()).isEqualTo(installed);
    assertThat(units.config()).contains(config);
    assertThat(read(config.mount().orElseThrow().unit())).contains("Where=/srv/a-b 5%%ä\n");
    assertThat(read("mirrorctl-guard@vol.service.d/mirrorctl-failover.conf"))
        .contains("BindsTo=srv-a\\x2db\\x205\\x25\\xc3\\xa4.mount\n");
    assertThat(read("web.socket.d/mirrorctl-failover.conf"))
        .contains("BindsTo=mirrorctl-guard@vol.service\n", "DefaultDependencies=no\n");
    units.remove(_ -> {});
    assertThat(system.files().values()).containsExactly("[Service]\n");
    assertThat(system.commands)
        .filteredOn(command -> command.startsWith("chattr"))
        .containsExactly("chattr +i /srv/a-b 5%ä", "chattr -i /srv/a-b 5%ä");
  }

  @Test
  void otherSettingsAndTheUnitsOfAnotherArrayAreRefused() throws IOException {
    install(units, config("vol", "/data", "db.service"));
    Map<Path, String> installed = system.files();
    var other = new FailoverUnits(system.host, "other");

    assertProtected(units, config("vol", "/data"));
    assertProtected(other, config("other", "/other", "db.service"));
    assertProtected(other, config("other", "/data"));

    assertThat(other.otherArrayWith(InetAddress.ofLiteral("192.0.2.50"))).isPresent();
    assertThat(units.otherArrayWith(InetAddress.ofLiteral("192.0.2.50"))).isEmpty();
    assertThat(system.files()).isEqualTo(installed);
  }

  @Test
  void aHostKeepsItsStoredNameAndReportsItsOwnOptions() throws IOException {
    FailoverConfig old = config("vol", "/data");
    install(units, old);
    FailoverConfig named = FailoverConfig.decode("vol", old.encode() + "host=h1\nforce=true\n");

    var enrollment = new FailoverIdentity(system.host, named, "db1").enrollment();

    assertThat(enrollment.host()).isEqualTo("h1");
    assertThat(enrollment.profile())
        .contains(
            new HostProfile(
                Optional.of("db1"),
                List.of("--mount-options", "noatime"),
                Optional.of(new HostProfile.Adoption(0, Optional.empty()))));
    assertThat(new FailoverIdentity(system.host, old, "db1").enrollment().host()).isEqualTo("db1");
  }

  @Test
  void aSecondVolumeForAServiceIsRefusedWithTheAlternative() throws IOException {
    install(units, config("vol", "/data", "db.service"));

    assertThatThrownBy(() ->
            install(new FailoverUnits(system.host, "log"), config("log", "/log", "db.service")))
        .hasMessageContainingAll("db.service already fails over", "LVM");
  }

  @Test
  void aRawDeviceHasOnlyDropInsAndFollowsAChange() throws IOException {
    FailoverConfig config = config("vol", "", "open.service", "srv.mount");
    install(units, config);
    assertThat(units.boundUnits()).containsExactlyInAnyOrder("open.service", "srv.mount");
    assertThat(system.files()).hasSize(3);

    var health = new FailoverSettings.Health(" test \"$a\" = 'ä#\\'", Duration.ofSeconds(7));
    List<String> names = List.of("open.service", "vm.service");
    FailoverConfig next =
        config.with(
            new FailoverSettings(Optional.empty(), names, Optional.empty(), Optional.of(health), 3),
            names);
    units.bind(next, _ -> {});
    units.store(next, _ -> {});

    assertThat(units.config()).contains(next);
    assertThat(FailoverSettings.of(next.settings().toMap())).isEqualTo(next.settings());
    assertThat(units.boundUnits()).containsExactlyInAnyOrderElementsOf(names);
    assertThat(system.host.path(UNITS + "srv.mount.d")).doesNotExist();
    units.remove(_ -> {});
    assertThat(system.files()).isEmpty();
  }

  @Test
  void unitNamesFromTheClusterAreChecked() {
    var next =
        new FailoverSettings(
            Optional.empty(), List.of("../../x.service"), Optional.empty(), Optional.empty(), 1);

    assertThatThrownBy(() -> new FailoverInstallation(system.host).prepare(config("vol", ""), next))
        .isInstanceOf(IOException.class)
        .hasMessageContaining("not the name of a systemd unit");
  }

  @Test
  void mountOptionsCannotAddSettings() {
    assertThatIllegalArgumentException()
        .isThrownBy(() -> units.plan(config("vol", "/data"), "ro\nWhat=/dev/sda"));
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "a b",
        "a\nb",
        "../a",
        "a*",
        "a%n",
        "a$b",
        "db@",
        "db@.service",
        "multi-user.target",
        "data.mount",
        "mirrorctl@node",
        "mirrorctl-guard@vol"
      })
  void unsuitableUnitNamesAreRefused(String name) {
    assertThatIllegalArgumentException().isThrownBy(() -> FailoverOptions.unitName(name, false));
  }

  @Test
  void aNameWithoutATypeIsAService() {
    assertThat(FailoverOptions.unitName("php8.2-fpm", false)).isEqualTo("php8.2-fpm.service");
    assertThat(FailoverOptions.unitName("web.socket", false)).isEqualTo("web.socket");
  }

  private void assertProtected(FailoverUnits target, FailoverConfig config) {
    assertThatThrownBy(() -> install(target, config))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.PROTECTED));
  }

  private static void install(FailoverUnits target, FailoverConfig config) throws IOException {
    Map<String, String> plan = target.plan(config, "noatime");
    target.check(config, plan, List.of());
    target.write(config, plan, _ -> {});
  }

  private String read(String file) throws IOException {
    return system.host.read(UNITS + file).orElseThrow();
  }

  private static FailoverConfig config(String array, String directory, String... services) {
    return new FailoverConfig(
        array,
        new UUID(1, 2),
        Optional.of(directory)
            .filter(text -> !text.isEmpty())
            .map(Path::of)
            .map(path -> new FailoverConfig.Mount(path, SystemdUnitEscaper.mountUnit(path))),
        List.of(services),
        List.of(services),
        Optional.of(ServiceAddress.parse("192.0.2.50/24")),
        Optional.empty(),
        new FailoverConfig.Nodes(
            List.of(NbdUri.parse("nbd://h1/vol"), NbdUri.parse("nbd://h2/vol")),
            NbdClientTls.DEFAULT),
        Optional.of(Path.of("/run/mirrorctl/node.sock")),
        Optional.empty(),
        Optional.empty(),
        0);
  }
}
