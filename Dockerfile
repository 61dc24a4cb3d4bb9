# An image that contains only Talos Manager: `docker build -t talos-manager .`
FROM docker.io/library/golang:1.26 AS build
WORKDIR /src
COPY . .
ARG VERSION=unknown
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.version=$VERSION" -o /out/talos-manager ./cmd/talos-manager
# Some platforms, such as Heroku, run the image as an arbitrary user.
RUN mkdir -p /out/folders/data /out/folders/tmp && chmod 1777 /out/folders/*

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build --chown=65532:65532 /out/folders /
COPY --from=build /out/talos-manager /talos-manager
USER 65532:65532
ENV DATA_DIR=/data
EXPOSE 8080
ENTRYPOINT ["/talos-manager"]
CMD ["serve"]
