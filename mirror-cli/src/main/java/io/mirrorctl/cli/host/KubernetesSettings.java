package io.mirrorctl.cli.host;

import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import java.io.IOException;
import java.nio.file.Path;

/**
 * The settings of a host's CSI driver, which {@code setup --kubernetes} writes. They are separate
 * from the other settings of {@code setup}, because earlier releases reject unknown keys there.
 *
 * @param cluster the name of the mirrorctl cluster
 * @param host the host's name in that cluster
 * @param kubeconfig the file from which the server and its certificate authority were taken
 * @param server the URL of the API server
 * @param certificateAuthority the certificates that vouch for the API server, in PEM format
 * @param token the bearer token of the driver's service account
 * @param kubeletDirectory the kubelet's {@code --root-dir}
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record KubernetesSettings(
    String cluster,
    String host,
    String kubeconfig,
    String server,
    String certificateAuthority,
    String token,
    String kubeletDirectory) {
  /** The file that stores the settings. Only root can read it. */
  public static final String FILE = "/etc/mirrorctl/kubernetes.json";

  /** The name by which Kubernetes refers to the driver. */
  public static final String DRIVER = "csi.mirrorctl.io";

  public KubernetesSettings {
    requireNonNull(cluster);
    requireNonNull(host);
    requireNonNull(kubeconfig);
    requireNonNull(server);
    requireNonNull(certificateAuthority);
    requireNonNull(token);
    requireNonNull(kubeletDirectory);
  }

  /**
   * Reads the settings.
   *
   * @throws CommandException if the file is missing or damaged
   */
  public static KubernetesSettings read(Path file) throws CommandException {
    try {
      return VersionedJsonCodec.decode(SizeLimitedFileIo.readText(file), KubernetesSettings.class);
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.USAGE,
          "cannot use %s: %s; run mirrorctl setup --kubernetes --token-file FILE"
              .formatted(file, CommandFailure.of(e).text()),
          e);
    }
  }

  /** Returns the path of the driver's socket, in the directory that the kubelet watches. */
  public Path socket() {
    return Path.of(kubeletDirectory, "plugins_registry", DRIVER + ".sock");
  }

  /** Returns a description without the token. */
  @Override
  public String toString() {
    return "%s of %s at %s".formatted(host, cluster, server);
  }
}
