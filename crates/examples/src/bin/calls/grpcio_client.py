"""gRPC's own client, with round_robin and wait_for_ready over a fixed list. It makes the same calls as client.rs."""

import os
import sys
import time

import grpc


def connect(addresses: str, has_tls: bool) -> grpc.Channel:
    options = [("grpc.lb_policy_name", "round_robin"), ("grpc.enable_http_proxy", 0)]
    # The default is the whole list, which tonic refuses.
    options.append(("grpc.default_authority", addresses.split(":")[0]))
    if not has_tls:
        return grpc.insecure_channel(f"ipv4:{addresses}", options)

    options.append(("grpc.ssl_target_name_override", addresses.split(":")[0]))
    credentials = grpc.ssl_channel_credentials(os.environ["CERTIFICATE"].encode())
    return grpc.secure_channel(f"ipv4:{addresses}", credentials, options)


def main() -> None:
    deadline, count, per_second, work_ms, has_quitter, has_tls = map(int, sys.argv[2:])
    channel = connect(sys.argv[1], bool(has_tls))
    grpc.channel_ready_future(channel).result()
    greet = channel.unary_unary("/hello.Greeter/Greet")
    # A protobuf message with a string in field 1.
    text = str(work_ms).encode()
    request = bytes([0x0A, len(text)]) + text

    print("ready", flush=True)
    input()

    began = time.monotonic()
    calls: list[grpc.Future] = []
    # A future that nobody keeps is cancelled at once.
    given_up: list[grpc.Future] = []
    for number in range(count):
        time.sleep(max(0, began + number / per_second - time.monotonic()))
        calls.append(greet.future(request, timeout=deadline, wait_for_ready=True))
        if has_quitter and number % 5 == 0:
            given_up.append(greet.future(request, timeout=work_ms / 2_000, wait_for_ready=True))

    print(f"result failed={sum(call.exception() is not None for call in calls)}", flush=True)


main()
