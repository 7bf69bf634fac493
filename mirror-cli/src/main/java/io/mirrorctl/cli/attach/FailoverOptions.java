package io.mirrorctl.cli.attach;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.attach.failover.ServiceAddress;
import io.mirrorctl.nbd.failover.FailoverSettings;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.regex.Pattern;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;

/** The options of {@code attach --failover}. */
final class FailoverOptions {
  private static final Pattern UNIT_NAME = Pattern.compile("[\\w:.\\\\-]+(@[\\w:.\\\\@-]+)?");
  private static final Pattern UNIT_TYPE =
      Pattern.compile(".*\\.(service|socket|timer|path|mount)");
  private static final Pattern OTHER_TYPE =
      Pattern.compile(".*\\.(target|automount|swap|device|slice|scope)");

  @Option(
      names = "--failover",
      description =
          "Attach the array on one of the hosts that run this command, and move it when that host"
              + " fails. The other hosts stand by. Without --at, the units of --start get the raw"
              + " device. On further hosts, this option alone applies the cluster's settings. It"
              + " installs systemd units, which detach --forget removes.")
  private boolean given;

  @Option(
      names = "--start",
      paramLabel = "UNIT",
      description =
          "With --failover, a systemd service, socket, timer or path unit that runs where the"
              + " array is attached; without --at, also a mount unit. Repeat this option to start several units in order.")
  private List<String> units = new ArrayList<>();

  @Option(
      names = "--address",
      paramLabel = "CIDR",
      description =
          "With --failover, an IP address that moves with the array, such as 10.0.0.50/24.")
  private Optional<String> address = Optional.empty();

  @Mixin private HealthOptions health;

  @Option(
      names = "--force",
      description =
          "Has no effect. Scripts and units of earlier releases pass it with --failover or --shared.")
  private boolean force;

  /**
   * Returns whether {@code --failover} was given.
   *
   * @throws IllegalArgumentException if only options that depend on it were given
   */
  boolean isGiven() {
    checkArgument(
        given || (units.isEmpty() && address.isEmpty()),
        "--start and --address require --failover");
    checkArgument(given || !health.isGiven(), "--health requires --failover");
    return given;
  }

  boolean isForced() {
    return force;
  }

  /**
   * Returns the settings that the user has specified, or empty if there are none.
   *
   * @throws IllegalArgumentException if no host could accept them
   */
  Optional<FailoverSettings> settings(Optional<Path> directory) {
    if (directory.isEmpty() && units.isEmpty() && address.isEmpty() && !health.isGiven()) {
      return Optional.empty();
    }
    return Optional.of(
        new FailoverSettings(
            directory.map(Path::toString),
            units.stream().map(unit -> unitName(unit, directory.isEmpty())).distinct().toList(),
            address.map(text -> ServiceAddress.parse(text).toString()),
            health.applyTo(Optional.empty()),
            0));
  }

  /**
   * Returns the full name of a unit to start.
   *
   * @param isRaw whether the array has no mount point
   */
  static String unitName(String text, boolean isRaw) {
    checkArgument(
        isRaw || !text.endsWith(".mount"),
        "%s: a mount unit can be listed only for an array without --at",
        text);
    checkArgument(
        UNIT_NAME.matcher(text).matches() && !text.contains("@.") && text.length() < 240,
        "%s: this is not the name of a systemd unit; specify one such as postgresql@15-main, and repeat the option for each further unit",
        text);
    checkArgument(
        !OTHER_TYPE.matcher(text).matches(),
        "%s: only services, sockets, timers, paths and mounts can be stopped reliably; list the services instead",
        text);
    checkArgument(
        !text.matches("mirrorctl(@|-(attach|failover|guard|disk|zookeeper|shutdown|detach)).*"),
        "%s: this unit is part of the storage, and must keep running on every host",
        text);
    return UNIT_TYPE.matcher(text).matches() ? text : text + ".service";
  }
}
