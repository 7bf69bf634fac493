package io.mirrorctl.cli.attach;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.attach.failover.ServiceAddress;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.regex.Pattern;
import picocli.CommandLine.Option;

/** The options of {@code attach --failover}. */
final class FailoverOptions {
  private static final Pattern UNIT_NAME = Pattern.compile("[\\w:.\\\\-]+(@[\\w:.\\\\@-]+)?");
  private static final Pattern UNIT_TYPE = Pattern.compile(".*\\.(service|socket|timer|path)");
  private static final Pattern OTHER_TYPE =
      Pattern.compile(".*\\.(target|mount|automount|swap|device|slice|scope)");

  @Option(
      names = "--failover",
      description =
          "Mount the array at --at on one of the hosts that run this command, and move it when"
              + " that host fails. The other hosts stand by. This installs systemd units, which"
              + " detach --forget removes.")
  private boolean given;

  @Option(
      names = "--start",
      paramLabel = "UNIT",
      description =
          "With --failover, a systemd service, socket, timer or path unit that runs where the"
              + " array is mounted. Repeat this option to start several units in order.")
  private List<String> units = new ArrayList<>();

  @Option(
      names = "--address",
      paramLabel = "CIDR",
      description =
          "With --failover, an IP address that moves with the mount, such as 10.0.0.50/24.")
  private Optional<String> address = Optional.empty();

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
    return given;
  }

  boolean isForced() {
    return force;
  }

  Optional<ServiceAddress> address() {
    return address.map(ServiceAddress::parse);
  }

  /** Returns the full names of the units to start. */
  List<String> units() {
    return units.stream().map(FailoverOptions::unitName).distinct().toList();
  }

  static String unitName(String text) {
    checkArgument(
        UNIT_NAME.matcher(text).matches() && !text.contains("@.") && text.length() < 240,
        "--start %s: this is not the name of a systemd unit; specify one such as postgresql@15-main, and repeat --start for each further unit",
        text);
    checkArgument(
        !OTHER_TYPE.matcher(text).matches(),
        "--start %s: only services, sockets, timers and paths can be stopped reliably; list the services instead",
        text);
    checkArgument(
        !text.matches("mirrorctl(@|-(attach|failover|guard|disk|zookeeper|shutdown|detach)).*"),
        "--start %s: this unit is part of the storage, and must keep running on every host",
        text);
    return UNIT_TYPE.matcher(text).matches() ? text : text + ".service";
  }
}
