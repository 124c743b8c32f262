# The images of a cluster, built in a clone by `docker compose up`: all services are one program. `cargo balsa up` and installed
# packages do not need this file, they make the same images from the program itself.
#
# RUST needs cargo and Debian's packages; DEBIAN gives CNI plugins and nft, and kubectl and Python for the service `balsa`.
#
# A package of these sources in target/package takes the place of all compiling. A stage cannot be left out on a condition, so its steps
# look for /parts/pause, which only a package gives.
ARG RUST=rust:1.100-trixie
ARG DEBIAN=debian:trixie-slim

FROM ${DEBIAN} AS context
WORKDIR /source
COPY . .
# Git for Windows may have checked text files out with CRLF, and some are compiled into the program.
RUN grep -rlIZ "$(printf '\r')$" . | xargs -0r sed -i 's/\r$//' && sh deploy/unpack.sh /unpacked && rm -rf target

FROM ${RUST} AS rust-and-parts
COPY --from=context /unpacked/parts /parts

FROM rust-and-parts AS source
RUN [ -e /parts/pause ] || { command -v c++ >/dev/null && ls /usr/lib/llvm-*/lib/libclang.so* >/dev/null 2>&1; } \
 || (apt-get update && apt-get install -y --no-install-recommends g++ libclang-dev)
COPY --from=context /source /source
WORKDIR /source

# BuildKit keeps what was compiled. The classic builder, which Compose uses without Buildx, has neither cache mounts nor TARGETOS.
# It runs all stages, hence ONBUILD.
FROM source AS compile-linux
ONBUILD RUN --mount=type=cache,id=balsa-build,target=/cache,sharing=locked \
 --mount=type=cache,id=balsa-rocksdb,target=/root/.cache/balsa \
 --mount=type=cache,id=balsa-crates,target=/usr/local/cargo/registry [ -e /parts/pause ] || sh deploy/compile.sh
FROM source AS compile-classic
ONBUILD RUN [ -e /parts/pause ] || { sh deploy/compile.sh && rm -r /cache; }

FROM compile-${TARGETOS:-classic} AS build
RUN mkdir /layer && mkdir -m 1777 /layer/tmp \
 && if [ -e /parts/pause ]; then cp /parts/pause /pause; else cp /balsa /layer/balsa; fi \
 && { [ ! -e /etc/ssl/certs/ca-certificates.crt ] || cp --parents /etc/ssl/certs/ca-certificates.crt /layer; } \
 && for service in store apiserver scheduler controllers nodeagent ingress observer door page; do ln -s /balsa "/layer/balsa-$service"; done

FROM rust-and-parts AS busybox-source
COPY deploy/busybox.sh /
RUN sed -i 's/\r$//' /busybox.sh && mkdir /made && (cp /parts/userland/bin/busybox /made/ 2>/dev/null || sh /busybox.sh /made \
 || { command -v busybox >/dev/null || (apt-get update && apt-get install -y --no-install-recommends busybox-static); cp "$(command -v busybox)" /made/; })

FROM ${DEBIAN} AS tools
COPY --from=context /unpacked/parts /parts
RUN [ -e /parts/pause ] || { [ -e /usr/lib/cni/ptp ] && [ -e /usr/sbin/nft ]; } \
 || (apt-get update && apt-get install -y --no-install-recommends containernetworking-plugins nftables)
COPY --from=busybox-source /made/busybox /usr/local/bin/busybox
# Programs with the libraries that they need, and busybox under all its names.
RUN if [ -e /parts/pause ]; then cp -a /parts/node /layer && cp -a /parts/userland /userland; exit; fi; \
 mkdir -p /layer/opt/cni/bin /layer/usr/sbin /layer/bin /userland/bin /userland/etc /userland/www \
 && mkdir -m 1777 /userland/tmp && mkdir -m 700 /userland/root \
 && cp /usr/lib/cni/* /layer/opt/cni/bin/ && cp /usr/sbin/nft /layer/usr/sbin/ \
 && for library in $(ldd /usr/sbin/nft /usr/lib/cni/ptp 2>/dev/null | grep -o '/[^ ]*\.so[^ ]*' | sort -u); do cp --parents -L "$library" /layer; done \
 && for folder in /layer /userland; do cp /usr/local/bin/busybox $folder/bin/busybox \
 && for applet in $(/usr/local/bin/busybox --list); do [ "$applet" = busybox ] || ln -s /bin/busybox "$folder/bin/$applet"; done; done \
 && printf 'root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/sh\n' >/userland/etc/passwd \
 && printf 'root:x:0:\nnogroup:x:65534:\n' >/userland/etc/group \
 && echo 'Balsa: this page comes from a pod.' >/userland/www/index.html

FROM scratch AS program
COPY --from=build /layer/ /
COPY --from=context /unpacked/program/ /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin MIMALLOC_ALLOW_THP=0

FROM program AS store
ENTRYPOINT ["/balsa-store"]
FROM program AS apiserver
ENTRYPOINT ["/balsa-apiserver"]
FROM program AS scheduler
ENTRYPOINT ["/balsa-scheduler"]
FROM program AS controllers
ENTRYPOINT ["/balsa-controllers"]
FROM program AS nodeagent
COPY --from=tools /layer/ /
ENTRYPOINT ["/balsa-nodeagent"]
FROM program AS ingress
ENTRYPOINT ["/balsa-ingress"]
FROM program AS observer
ENTRYPOINT ["/balsa-observer"]
FROM program AS door
ENTRYPOINT ["/balsa-door"]
FROM program AS page
ENTRYPOINT ["/balsa-page"]

# For `docker compose run balsa`. Debian 12 has kubectl in kubernetes-client.
FROM ${DEBIAN} AS cli
RUN command -v kubectl >/dev/null && command -v python3 >/dev/null \
 || (apt-get update && { apt-get install -y --no-install-recommends python3 kubectl \
 || apt-get install -y --no-install-recommends python3 kubernetes-client; } && rm -rf /var/lib/apt/lists)
COPY --from=program /balsa /balsa
ENTRYPOINT ["/balsa"]

FROM scratch AS pause
COPY --from=build /pause /pause
ENTRYPOINT ["/pause"]

# What pods run in the documentation's examples.
FROM scratch AS busybox
COPY --from=tools /userland/ /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
CMD ["sh"]
