package io.mirrorctl.cli.setup;

import static java.nio.charset.StandardCharsets.US_ASCII;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.Base64;
import java.util.List;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.JsonNode;
import tools.jackson.dataformat.yaml.YAMLMapper;

/**
 * The API server that a kubeconfig file names. The credentials in the file are never used.
 *
 * @param certificateAuthority the certificates that vouch for the server, in PEM format
 */
record Kubeconfig(String server, String certificateAuthority) {
  /** The kubelet's files of kubeadm, k3s and RKE2. */
  private static final List<String> USUAL_FILES =
      List.of(
          "/etc/kubernetes/kubelet.conf",
          "/var/lib/rancher/k3s/agent/kubelet.kubeconfig",
          "/var/lib/rancher/rke2/agent/kubelet.kubeconfig");

  /** Returns the file of this host's kubelet. */
  static String find(HostSystem host) throws CommandException {
    List<String> found = USUAL_FILES.stream().filter(one -> Files.exists(host.path(one))).toList();
    if (found.size() != 1) {
      throw new CommandException(
          ExitCode.USAGE,
          found.isEmpty()
              ? "the kubelet's kubeconfig is not at %s; add this host to Kubernetes first, or specify --kubeconfig FILE"
                  .formatted(String.join(" or ", USUAL_FILES))
              : "this host has the kubeconfigs %s; choose the kubelet's with --kubeconfig FILE"
                  .formatted(String.join(" and ", found)));
    }
    return found.getFirst();
  }

  /** Reads the cluster of a file's current context. */
  static Kubeconfig read(HostSystem host, String file) throws CommandException {
    try {
      JsonNode cluster = currentCluster(SizeLimitedFileIo.readPlainText(host.path(file)));
      String server = cluster.path("server").asString("");
      if (!server.startsWith("https://")) {
        throw new IOException("it names no server with an https:// address");
      }
      return new Kubeconfig(server, certificateAuthority(cluster, host, Path.of(file)));
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.USAGE,
          "cannot use %s as a kubeconfig: %s; specify the kubelet's file with --kubeconfig FILE"
              .formatted(file, CommandFailure.of(e).text()),
          e);
    }
  }

  private static JsonNode currentCluster(String text) throws IOException {
    JsonNode config;
    try {
      config = new YAMLMapper().readTree(text);
    } catch (JacksonException _) {
      throw new IOException("it is not valid YAML"); // The parser would quote the credentials.
    }
    JsonNode context = entry(config.path("contexts"), config.path("current-context"));
    return entry(config.path("clusters"), context.path("context").path("cluster")).path("cluster");
  }

  /** Returns the entry with a name, or else the only entry, or else a missing node. */
  private static JsonNode entry(JsonNode list, JsonNode name) {
    return list.valueStream()
        .filter(entry -> entry.path("name").equals(name))
        .findFirst()
        .orElse(list.path(list.size() == 1 ? 0 : -1));
  }

  private static String certificateAuthority(JsonNode cluster, HostSystem host, Path file)
      throws IOException {
    String data = cluster.path("certificate-authority-data").asString("");
    String path = cluster.path("certificate-authority").asString("");
    try {
      byte[] pem =
          path.isEmpty() || !data.isEmpty()
              ? Base64.getMimeDecoder().decode(data)
              : SizeLimitedFileIo.read(host.path(file.resolveSibling(path).toString()));
      if (CertificateFactory.getInstance("X.509")
          .generateCertificates(new ByteArrayInputStream(pem))
          .isEmpty()) {
        throw new IOException("it has no certificate authority for the server");
      }
      return new String(pem, US_ASCII);
    } catch (CertificateException | IllegalArgumentException e) {
      throw new IOException("its certificate authority is damaged", e);
    }
  }
}
