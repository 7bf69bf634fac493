package io.mirrorctl.kubernetes.reconcile;

import static java.net.HttpURLConnection.HTTP_CONFLICT;
import static java.net.HttpURLConnection.HTTP_FORBIDDEN;
import static java.net.HttpURLConnection.HTTP_UNAUTHORIZED;

import com.google.common.base.Throwables;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import java.util.Objects;

/** Classifies and describes the failures of CSI calls and of requests to the API server. */
final class Failures {
  private Failures() {}

  /** Returns whether a request lost a race with another client, which needs no report. */
  static boolean isConflict(RuntimeException failure) {
    return failure instanceof KubernetesClientException e && e.getCode() == HTTP_CONFLICT;
  }

  /** Returns whether a failed CreateVolume or CreateSnapshot has certainly created nothing. */
  static boolean createdNothing(StatusRuntimeException failure) {
    return switch (failure.getStatus().getCode()) {
      case INVALID_ARGUMENT,
          OUT_OF_RANGE,
          RESOURCE_EXHAUSTED,
          NOT_FOUND,
          ALREADY_EXISTS,
          FAILED_PRECONDITION ->
          true;
      default -> false;
    };
  }

  /** Returns the cause and the remedy, in words that stay the same if the failure recurs. */
  static String describe(RuntimeException failure) {
    return switch (failure) {
      case StatusRuntimeException e when e.getStatus().getCode() == Status.Code.DEADLINE_EXCEEDED ->
          "the operation has not finished yet; if this persists, check mirrorctl status";
      case StatusRuntimeException e ->
          Objects.requireNonNullElse(e.getStatus().getDescription(), e.getStatus().toString());
      case KubernetesClientException e when e.getCode() == HTTP_UNAUTHORIZED ->
          "the API server rejects the driver's token; run mirrorctl setup --kubernetes --token-file FILE with a valid one";
      case KubernetesClientException e when e.getStatus() != null ->
          "the API server refused a request: %s%s"
              .formatted(
                  e.getStatus().getMessage(),
                  e.getCode() == HTTP_FORBIDDEN
                      ? "; if a permission is missing, run kubectl apply -f /usr/share/mirrorctl/kubernetes.yaml"
                      : "");
      case KubernetesClientException e ->
          "the API server does not respond: %s; check the control plane"
              .formatted(Throwables.getRootCause(e));
      default -> failure.toString();
    };
  }
}
