package io.mirrorctl.cli.command.server;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.setup.CertificateDirectory;
import io.mirrorctl.cli.setup.CertificateDirectory.Holder;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import picocli.CommandLine.Command;
import picocli.CommandLine.Parameters;

/** The {@code certificates} command, which issues certificates for manually configured hosts. */
@Command(
    name = "certificates",
    description = {
      "Create certificates for manually configured hosts.",
      "The command creates an authority in DIR, unless one is there, and the file NAME.pem with a"
          + " private key and a certificate for each NAME. Copy ca.pem and its own file to each"
          + " host. Anyone who has ca.secret can issue more certificates. Repeat the command to add"
          + " hosts; it never replaces a file. The certificates do not expire."
    })
public final class CertificatesCommand extends Subcommand {
  @Parameters(index = "0", paramLabel = "DIR", description = "The directory for the files.")
  private Path directory = Path.of("");

  @Parameters(
      index = "1..*",
      arity = "1..*",
      paramLabel = "NAME",
      description =
          "The host name or IP address by which clients reach a host. Append any others with"
              + " commas, as in n1,10.0.0.1.")
  private List<String> names = new ArrayList<>();

  @Override
  protected ExitCode run(Console console) throws IOException {
    List<Holder> holders;
    try {
      holders = names.stream().map(Holder::parse).toList();
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
    List<String> created =
        new CertificateDirectory(directory).issue(holders).stream().map(Path::toString).toList();
    var report = CommandOutputReport.builder().data("created", created);
    created.forEach(file -> report.line("created " + file));
    if (created.isEmpty()) {
      report.line("%s already has these certificates".formatted(directory));
    }
    console.print(report.build());
    return ExitCode.DONE;
  }
}
