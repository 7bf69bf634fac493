package io.mirrorctl.cli.command.client;

import io.mirrorctl.cli.command.base.NodeRequestCommandGroup;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.OutsideClient;
import io.mirrorctl.node.daemon.inventory.ClientCertificates;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code client} command, which manages the NBD clients outside the cluster. */
@Command(
    name = "client",
    description = {
      "Give outside NBD clients access to volumes.",
      "Each client gets a directory with a certificate, which QEMU, libnbd and mirrorctl attach use as it is."
    },
    synopsisSubcommandLabel = "COMMAND",
    subcommands = {
      ClientCommand.Add.class,
      ClientCommand.Renew.class,
      ClientCommand.Revoke.class,
      ClientCommand.ListAll.class
    })
public final class ClientCommand extends NodeRequestCommandGroup {
  ClientCommand() {
    super("a client");
  }

  /** A command that writes the files of a client. */
  abstract static class Issue extends NodeSubcommand {
    @Parameters(index = "0", paramLabel = "CLIENT", description = "The client's name.")
    private String client;

    @Option(
        names = "--directory",
        paramLabel = "DIR",
        description =
            "The new directory for the files (default: ./CLIENT, or ./CLIENT.2 and so on if that exists).")
    private Optional<Path> directory;

    /**
     * Writes the files and registers their certificate, and returns the URLs of the nodes.
     *
     * @param authorities the response to {@link NodeRequest.ServerAuthorities}
     */
    abstract List<String> issue(
        Console console, String name, ClientDirectory files, String authorities)
        throws IOException, InterruptedException;

    private static Path unusedPath(String name) {
      Path path = Path.of(name);
      for (int number = 2; Files.exists(path, LinkOption.NOFOLLOW_LINKS); number++) {
        path = Path.of(name + "." + number);
      }
      return path;
    }

    @Override
    protected final ExitCode run(Console console) throws IOException, InterruptedException {
      String name = parseArgument(() -> OutsideClient.checkName(client));
      Path path = directory.orElseGet(() -> unusedPath(name)).toAbsolutePath();
      String authorities = send(console, new NodeRequest.ServerAuthorities());
      ClientDirectory files = ClientDirectory.create(path);
      List<String> urls = List.of();
      boolean issued = false;
      try {
        urls = issue(console, name, files, authorities);
        issued = true;
      } finally {
        if (!issued) {
          files.delete();
        }
      }
      console.print(
          CommandOutputReport.builder()
              .field("client", "Client", name)
              .field("directory", "Directory", path.toString())
              .field("nodes", "Nodes", urls, String.join(" ", urls))
              .line(
                  "Move the directory to the client, and keep it private. Use it with QEMU's tls-creds-x509, libnbd's tls-certificates, or the option --disk-tls-dir of attach.")
              .build());
      return ExitCode.DONE;
    }
  }

  @Command(
      name = "add",
      description =
          "Create the files of a new client. On a single host, the first client also opens the NBD port.")
  static final class Add extends Issue {
    @Option(
        names = "--volume",
        required = true,
        paramLabel = "VOLUME",
        description = "A volume or array that the client may use. Repeat the option for several.")
    private List<String> volumes;

    @Option(names = "--read-only", description = "The client can only read.")
    private boolean readOnly;

    @Option(
        names = "--listen",
        paramLabel = "HOST:PORT",
        description =
            "For the first client of a single host: the address of the NBD port (default: "
                + ClientCertificates.DEFAULT_ADDRESS
                + ").")
    private Optional<String> listen;

    @Override
    List<String> issue(Console console, String name, ClientDirectory files, String authorities)
        throws IOException, InterruptedException {
      if (listen.isPresent() && !authorities.isEmpty()) {
        throw usage("the node already has an NBD port; omit --listen");
      }
      Optional<OutsideClient.Port> port =
          authorities.isEmpty() ? Optional.of(newPort()) : Optional.empty();
      OutsideClient.Credentials credentials =
          files.issue(name, port.map(OutsideClient.Port::authority).orElse(authorities));
      return send(
          console,
          parseArgument(
              () -> new NodeRequest.AddClient(name, volumes, readOnly, credentials, port)));
    }

    private OutsideClient.Port newPort() throws IOException {
      try {
        return ClientCertificates.newPort(listen.orElse(ClientCertificates.DEFAULT_ADDRESS));
      } catch (IllegalArgumentException e) {
        throw usage("%s", e.getMessage());
      }
    }
  }

  @Command(
      name = "renew",
      description =
          "Create new files for a client, which trust the cluster's current keys. Its connections and its earlier files keep working.")
  static final class Renew extends Issue {
    @Override
    List<String> issue(Console console, String name, ClientDirectory files, String authorities)
        throws IOException, InterruptedException {
      return send(console, new NodeRequest.RenewClient(name, files.issue(name, authorities)));
    }
  }

  @Command(
      name = "revoke",
      description =
          "Invalidate all files of a client, and close its connections to all nodes. The client loses the data that it has not written yet.")
  static final class Revoke extends NodeSubcommand {
    @Parameters(index = "0", paramLabel = "CLIENT", description = "The client's name.")
    private String client;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      return sendAndPrint(console, parseArgument(() -> new NodeRequest.RevokeClient(client)));
    }
  }

  @Command(name = "list", description = "Show the clients and their volumes.")
  static final class ListAll extends NodeSubcommand {
    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      List<OutsideClient> clients = send(console, new NodeRequest.Clients());
      CommandOutputReport.Builder report =
          CommandOutputReport.builder()
              .table("clients", clients.stream().map(ListAll::row).toList());
      if (clients.isEmpty()) {
        report.line("There are no clients.");
      }
      console.print(report.build());
      return ExitCode.DONE;
    }

    private static CommandOutputReport row(OutsideClient client) {
      return CommandOutputReport.builder()
          .field("name", "Client", client.name())
          .field(
              "readOnly",
              "Access",
              client.readOnly(),
              client.readOnly() ? "read-only" : "read-write")
          .field("outdated", "Files", client.outdated(), client.outdated() ? "outdated" : "current")
          .field("volumes", "Volumes", client.volumes(), String.join(" ", client.volumes()))
          .build();
    }
  }
}
