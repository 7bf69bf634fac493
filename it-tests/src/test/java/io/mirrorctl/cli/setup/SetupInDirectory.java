package io.mirrorctl.cli.setup;

import com.google.common.reflect.Reflection;
import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.io.IOException;
import java.lang.reflect.InvocationHandler;
import java.net.InetAddress;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * A program that runs {@code setup} on a directory instead of this host, and starts no services. It
 * uses the release that comes first on its class path. The host hN has the address 192.0.2.N. The
 * network is simulated and resolves no names.
 */
public final class SetupInDirectory {
  private SetupInDirectory() {}

  /** Takes the host's root directory, whose name is that of the host, and the command line. */
  public static void main(String[] arguments) throws ReflectiveOperationException {
    System.exit(run(arguments));
  }

  /** Works like {@link #main} in this process, and returns the exit status. */
  public static int run(String... arguments) throws ReflectiveOperationException {
    Path root = Path.of(arguments[0]);
    var network = new Network(root.getFileName().toString());
    // A lambda would fit only one release, because the interface for running programs has changed.
    Class<?> type = HostSystem.class.getMethod("programs").getReturnType();
    Object programs =
        Reflection.newProxy(
            type,
            (proxy, method, call) ->
                method.isDefault()
                    ? InvocationHandler.invokeDefault(proxy, method, call)
                    : systemctl((List<?>) call[0]));
    HostSystem host = HostSystem.class.getConstructor(Path.class, type).newInstance(root, programs);
    return Mirrorctl.commandLineFor("detach")
        .addSubcommand(new SetupCommand(host, network))
        .execute(Arrays.copyOfRange(arguments, 1, arguments.length));
  }

  /** Simulates a host on which no service is running yet. */
  private static String systemctl(List<?> command) throws IOException {
    if (command.contains("is-active")) {
      throw new IOException("inactive");
    }
    return "";
  }

  private record Network(String self) implements HostNetwork {
    @Override
    public List<InetAddress> lookUp(String name) {
      return List.of();
    }

    @Override
    public List<InetAddress> addressesTowards(InetAddress other) {
      return List.of();
    }

    @Override
    public CompletableFuture<ZooKeeperStore> connect(ZooKeeperOptions options, Loop loop) {
      return CompletableFuture.failedFuture(new IOException("no ZooKeeper runs"));
    }

    @Override
    public boolean isLocal(String address) {
      return address.equals(self.replace("h", "192.0.2."));
    }

    @Override
    public boolean isPortFree(String address, int port) {
      return true;
    }

    @Override
    public boolean acceptsConnections(String address, int port) {
      return false;
    }
  }
}
