package io.mirrorctl.cli.setup;

import java.nio.file.Path;
import java.util.Optional;
import picocli.CommandLine.Option;

/** The options of {@code setup} for the CSI driver. Omitted options keep their earlier values. */
final class KubernetesOptions {
  @Option(
      names = "--kubernetes",
      description =
          "Run the CSI driver, so that the pods of this host can use volumes. The host must already"
              + " be in a cluster, and have a kubelet. Repeat this option to replace the token.")
  boolean enable;

  @Option(
      names = "--token-file",
      paramLabel = "FILE",
      description =
          "With --kubernetes: the token of the service account that"
              + " /usr/share/mirrorctl/kubernetes.yaml creates. The token is copied.")
  Optional<Path> tokenFile = Optional.empty();

  @Option(
      names = "--kubeconfig",
      paramLabel = "FILE",
      description =
          "With --kubernetes: take the API server's address and certificate authority from this"
              + " file. The default is the kubelet's file of kubeadm, k3s or RKE2.")
  Optional<Path> kubeconfig = Optional.empty();

  @Option(
      names = "--kubelet-dir",
      paramLabel = "DIRECTORY",
      description =
          "With --kubernetes: the kubelet's root directory. The default is /var/lib/kubelet.")
  Optional<Path> kubeletDirectory = Optional.empty();

  @Option(
      names = "--remove-kubernetes",
      description =
          "Stop the CSI driver of a drained host, and delete its token. The volumes are kept.")
  boolean remove;

  /** Returns whether any option is given that is valid only with {@code --kubernetes}. */
  boolean hasSettings() {
    return tokenFile.isPresent() || kubeconfig.isPresent() || kubeletDirectory.isPresent();
  }
}
