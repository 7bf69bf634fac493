package io.mirrorctl.cli.attach;

import com.google.common.net.InetAddresses;
import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.attach.failover.Installation;
import io.mirrorctl.attach.failover.ServiceAddress;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.NetworkInterface;
import java.util.List;
import java.util.Optional;

/**
 * Installs changed failover settings on this host. They come from another host, so they get the
 * same checks as the options of {@code attach --failover}.
 */
record FailoverInstallation(HostSystem host) implements Installation {
  private static final System.Logger LOG = System.getLogger(FailoverInstallation.class.getName());
  private static final int PING_TIMEOUT_MILLIS = 1000;

  @Override
  public FailoverConfig prepare(FailoverConfig current, FailoverSettings next) throws IOException {
    if (!current.settings().directory().equals(next.directory())) {
      throw new IOException(
          "the cluster has another mount point; run mirrorctl detach %1$s --forget, and mirrorctl attach %1$s --failover"
              .formatted(current.array()));
    }
    try {
      FailoverUnitCheck.Result services =
          new FailoverUnitCheck(
                  host.systemd(), current.mount().map(FailoverConfig.Mount::directory))
              .run(
                  next.units().stream()
                      .map(unit -> FailoverOptions.unitName(unit, next.directory().isEmpty()))
                      .toList(),
                  boundUnits(current.array()));
      services.requireListed(next.units());
      FailoverConfig config = current.with(next, services.bound());
      new FailoverUnits(host, current.array()).checkBindable(config);
      if (config.address().isPresent() && !hasSameIp(config, current)) {
        checkAddress(current.array(), config.address().get(), false);
      }
      return config;
    } catch (IllegalArgumentException e) {
      throw new IOException(e.getMessage(), e);
    }
  }

  private static boolean hasSameIp(FailoverConfig a, FailoverConfig b) {
    return a.address()
        .map(ServiceAddress::address)
        .equals(b.address().map(ServiceAddress::address));
  }

  /**
   * Checks that an address fits this host, and that nothing but the array's holder has it.
   *
   * @param isNew whether no holder can have the address yet
   */
  void checkAddress(String array, ServiceAddress address, boolean isNew) throws IOException {
    if (!ExternalProgramRunner.exists("ip")) {
      throw new CommandException(
          ExitCode.FAILED, "--address requires the program ip; install the package iproute2");
    }
    Optional<String> user = new FailoverUnits(host, array).otherArrayWith(address.address());
    if (NetworkInterface.getByInetAddress(address.address()) == null) {
      try {
        var _ = address.findInterface();
      } catch (IOException e) {
        throw new CommandException(ExitCode.FAILED, "--address: " + e.getMessage(), e);
      }
    } else if (!address.isGuardedFor(array)) {
      user = user.or(() -> Optional.of("this host"));
    }
    if (user.isPresent()) {
      throw inUse(address, user.get());
    }
    if (isNew) {
      checkUnanswered(address);
    }
  }

  /** Checks that no host answers at an address. */
  static void checkUnanswered(ServiceAddress address) throws IOException {
    if (address.address().isReachable(PING_TIMEOUT_MILLIS)) {
      boolean isLocal = NetworkInterface.getByInetAddress(address.address()) != null;
      throw inUse(address, isLocal ? "this host" : "another host");
    }
  }

  private static CommandException inUse(ServiceAddress address, String user) {
    return new CommandException(
        ExitCode.FAILED,
        "--address: %s already uses %s; choose an unused address"
            .formatted(user, InetAddresses.toAddrString(address.address())));
  }

  @Override
  public List<String> boundUnits(String array) throws IOException {
    return new FailoverUnits(host, array).boundUnits();
  }

  @Override
  public void bind(FailoverConfig config) throws IOException {
    installed(config).bind(config, text -> log(config, text));
  }

  @Override
  public void store(FailoverConfig config) throws IOException {
    installed(config).store(config, text -> log(config, text));
  }

  private FailoverUnits installed(FailoverConfig config) throws IOException {
    var units = new FailoverUnits(host, config.array());
    if (!units.exists()) {
      throw new IOException("failover has been removed from this host");
    }
    return units;
  }

  private static void log(FailoverConfig config, String text) {
    LOG.log(Level.INFO, "{0}: {1}", config.array(), text);
  }
}
